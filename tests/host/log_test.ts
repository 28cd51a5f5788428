/** Tests of `src/host/log.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import { join } from "@std/path";
import { formatLogLine, HostLog, LOG_FORMATS } from "../../src/host/log.ts";

Deno.test("an entry is one line with time, level, text and fields", () => {
  const at = new Date("2026-01-31T12:00:00Z");
  assertEquals(
    formatLogLine(at, "warn", "log truncated", { file: "log-3", offset: 4096 }),
    "2026-01-31T12:00:00.000Z warn log truncated file=log-3 offset=4096",
  );
});

Deno.test("text and values from outside cannot forge a line or a field", () => {
  const at = new Date("2026-01-31T12:00:00Z");
  assertEquals(
    formatLogLine(at, "error", "a\nb", { reason: "x y=z", name: "\u001b[2J", empty: "" }),
    '2026-01-31T12:00:00.000Z error a | b reason="x y=z" name="\\u001b[2J" empty=""',
  );
});

Deno.test("an entry as JSON keeps its own time, level and message", () => {
  assertEquals(
    LOG_FORMATS.json(new Date("2026-01-31T12:00:00Z"), "warn", "a\nb", { level: "ONE", ms: 7 }),
    '{"time":"2026-01-31T12:00:00.000Z","level":"warn","message":"a\\nb","ms":7}',
  );
});

Deno.test("a log file is appended to", async () => {
  const directory = await Deno.makeTempDir();
  try {
    const path = join(directory, "r1.log");
    for (const text of ["first", "second"]) {
      const log = new HostLog(path);
      assert(log.isFile);
      log.write("info", text);
      log.close();
    }
    const lines = (await Deno.readTextFile(path)).trimEnd().split("\n");
    assertEquals(lines.map((line) => line.split(" ").slice(1).join(" ")), ["info first", "info second"]);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});

Deno.test("a renamed log continues in a new file, or in the old one if no new one can be opened", async () => {
  const directory = await Deno.makeTempDir();
  try {
    const path = join(directory, "logs", "r1.log");
    await Deno.mkdir(join(directory, "logs"));
    const log = new HostLog(path);
    log.write("info", "first");
    await Deno.rename(path, `${path}.1`);
    log.reopen();
    log.write("info", "second");
    assertEquals((await Deno.readTextFile(`${path}.1`)).split("\n").length, 2);
    assert((await Deno.readTextFile(path)).includes("info second"));
    await Deno.rename(join(directory, "logs"), join(directory, "old"));
    log.reopen();
    log.write("info", "third");
    assert((await Deno.readTextFile(join(directory, "old", "r1.log"))).includes("info third"));
    log.close();
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});
