/** Tests of the output of `quartet client` on a terminal. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { quartetCommand } from "../../../src/testing/quartet_command.ts";
import { widthOf } from "../../../src/cli/text/table.ts";
import { unless, whyNoProgram } from "../../harness/abilities.ts";
import { binaryUnderTest, LocalCluster, runQuartet } from "../../harness/processes.ts";
import { KEYS, Terminal, type TerminalOptions } from "../../harness/terminal.ts";

const whyNot = await whyNoProgram("script");

const COLUMNS = 60;

/** A value that would clear the screen and ring the bell. */
const EVIL = "\x1b[2J\x07日本語日本語日本語日本語\nsecond line";

const NAME =
  "a terminal gets escaped text in colours that fits its width, and a pipe gets the complete text without colours";

/**
 * Whether the text has colours. Other control sequences do not count, because Deno itself moves the cursor.
 */
function isColoured(text: string): boolean {
  return text.split("\x1b[").slice(1).some((rest) => /^\d+m/.test(rest));
}

Deno.test({
  ...unless(whyNot, NAME),
  async fn(): Promise<void> {
    await using cluster = await LocalCluster.start({ replicas: 3 });
    const at = ["client", "--config", cluster.config];
    const shown = async (words: string[], env: TerminalOptions["env"] = {}): Promise<Terminal> => {
      const [command, args] = quartetCommand(binaryUnderTest(), [...at, ...words]);
      const terminal = Terminal.open(command, args, { columns: COLUMNS, env: { NO_COLOR: "", ...env } });
      await terminal.ended();
      return terminal;
    };
    assertEquals((await cluster.client("put", "7", EVIL, "all")).code, 0);

    await using get = await shown(["get", "7"]);
    assert(!get.raw.includes("\x1b[2J") && !get.raw.includes("\x07"), JSON.stringify(get.raw));
    assertStringIncludes(get.text, "\\u001b[2J\\u0007日本語日本語日本語日本語\nsecond line\nok  answered");
    assert(isColoured(get.raw), JSON.stringify(get.raw));
    for (const line of get.text.split("\n").slice(2)) assert(widthOf(line) <= COLUMNS, line);

    await using inspect = await shown(["inspect"], { NO_COLOR: "1" });
    assert(!isColoured(inspect.raw), JSON.stringify(inspect.raw));
    for (const line of inspect.text.split("\n")) assert(widthOf(line) <= COLUMNS, line);
    assertStringIncludes(inspect.text, "…");

    await using refused = await shown(["get", "7", "x".repeat(30)]);
    assertStringIncludes(
      refused.text,
      ";\n    allowed: ONE, TWO, THREE, QUORUM, ALL, LINEARIZABLE",
    );

    const piped = await runQuartet([...at, "get", "7"], "", { NO_COLOR: "" });
    assertEquals(piped.stdout, `${EVIL}\n`);
    assert(!piped.stderr.includes("\x1b"), piped.stderr);
    const table = await runQuartet([...at, "inspect"], "", { NO_COLOR: "" });
    assert(!table.stdout.includes("\x1b"), table.stdout);
    assertEquals(table.stdout.match(/\d{16} r1/g)?.length, 3, table.stdout);
  },
});

const WATCHED = "top and status --watch refresh a terminal in place, and q or Ctrl-C restores its content";

Deno.test({
  ...unless(whyNot, WATCHED),
  async fn(): Promise<void> {
    await using cluster = await LocalCluster.start({ replicas: 3 });
    const open = (...words: string[]): Terminal => {
      const [command, args] = quartetCommand(binaryUnderTest(), [
        "client",
        "--config",
        cluster.config,
        ...words,
      ]);
      return Terminal.open(command, args, { columns: 80 });
    };
    await using top = open("top", "--every", "200ms");
    await top.shows(/3 of 3 replicas are ready\n\nreplica +state +up for +requests\/s/);
    assertEquals((await cluster.client("put", "7", "x", "all")).code, 0);
    await top.shows(/main +[1-9]\d*(\.\d)? +0 +≤ /);
    await cluster.kill9("r3");
    await top.shows(/2 of 3 replicas are ready[^]*r3 +down/);
    await top.type("q");
    assertEquals(await top.ended(), 0);
    assert(top.raw.trimEnd().endsWith("\x1b[?25h\x1b[?1049l"), JSON.stringify(top.raw.slice(-40)));

    await using status = open("status", "--watch", "--every", "200ms");
    for (let refreshes = 0; refreshes < 3; refreshes++) await status.shows("hints waiting");
    await status.type(KEYS.ctrlC);
    assertEquals(await status.ended(), 130);
  },
});
