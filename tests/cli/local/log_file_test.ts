/** Tests of `src/cli/local/log_file.ts`. @module */
import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { followLogs, lastLines, mergedLines } from "../../../src/cli/local/log_file.ts";
import { eventually } from "../../../src/testing/eventually.ts";

function withDirectory(body: (directory: string) => void): void {
  const directory = Deno.makeTempDirSync({ prefix: "quartet-logs-" });
  try {
    body(directory);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

const append = (path: string, text: string): void => Deno.writeTextFileSync(path, text, { append: true });

Deno.test("The last lines of a log are found, however long it is", () => {
  withDirectory((directory) => {
    const path = join(directory, "r1.log");
    assertEquals(lastLines(path, 3), []);
    append(path, Array.from({ length: 50_000 }, (_, index) => `line ${index}\n`).join(""));
    assertEquals(lastLines(path, 2), ["line 49998", "line 49999"]);
    const { size } = Deno.statSync(path);
    append(path, "new\n");
    assertEquals(lastLines(path, 2, size), ["new"]);
  });
});

Deno.test("Logs are merged by time, and a line without a time stays after the line before it", () => {
  withDirectory((directory) => {
    const logs = ["r1", "r2"].map((id) => ({ id, path: join(directory, `${id}.log`) }));
    append(logs[0]!.path, "2026-01-01T00:00:01.000Z info a\n  more of a\n2026-01-01T00:00:03.000Z info c\n");
    append(logs[1]!.path, "2026-01-01T00:00:02.000Z info b\n");
    const texts = (count: number): string[] =>
      mergedLines(logs, count).map(({ id, text }) => `${id} ${text.slice(-1)}`);
    assertEquals(texts(10), ["r1 a", "r1 a", "r2 b", "r1 c"]);
    assertEquals(texts(2), ["r2 b", "r1 c"]);
  });
});

Deno.test("Following a log returns each complete new line, also after the file was replaced", async () => {
  const directory = await Deno.makeTempDir({ prefix: "quartet-logs-" });
  const path = join(directory, "r1.log");
  append(path, "old\n");
  const lines: string[] = [];
  const unfollow = followLogs([{ id: "r1", path }], ({ text }) => lines.push(text));
  const shows = (count: number): Promise<unknown> =>
    eventually(() => lines.length === count, { withinMs: 5000, what: `${count} lines` });
  append(path, "first\nhalf ");
  await shows(1);
  append(path, "a line\n");
  await shows(2);
  Deno.writeTextFileSync(path, "new\n");
  unfollow();
  assertEquals(lines, ["first", "half a line", "new"]);
  await Deno.remove(directory, { recursive: true });
});
