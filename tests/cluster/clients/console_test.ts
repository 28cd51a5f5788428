/** Tests of the console of `quartet client` in a pseudo-terminal. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { join } from "@std/path";
import { quartetCommand } from "../../../src/testing/quartet_command.ts";
import { unless, whyNoProgram } from "../../harness/abilities.ts";
import { binaryUnderTest, LocalCluster, withLogs } from "../../harness/processes.ts";
import { KEYS, Terminal } from "../../harness/terminal.ts";

const whyNot = await whyNoProgram("script");

function consoleTest(name: string, replicas: number, body: (cluster: LocalCluster) => Promise<void>): void {
  Deno.test({
    ...unless(whyNot, name),
    fn: async () => {
      // The failure timeout is long. Why: on a busy machine, a replica may get no processor time for a
      // second.
      await using cluster = await LocalCluster.start({
        replicas,
        settings: { failure_timeout_ms: 10_000, staleness_bound_ms: 60_000 },
      });
      await withLogs(cluster, () => body(cluster));
    },
  });
}

function openConsole(cluster: LocalCluster, ...flags: string[]): Terminal {
  const [command, args] = quartetCommand(binaryUnderTest(), ["client", "--config", cluster.config, ...flags]);
  // The terminal has 200 columns. Why: no message may be wrapped.
  const env = { QUARTET_HISTORY: join(cluster.directory, "history") };
  return Terminal.open(command, args, { columns: 200, env });
}

/**
 * Types text, waits until the terminal shows it, and only then presses Tab. Why: readline treats text that
 * arrives at once as pasted.
 */
async function complete(terminal: Terminal, typed: string, completed: string): Promise<void> {
  await terminal.type(typed);
  await terminal.shows(typed);
  await terminal.type(KEYS.tab);
  await terminal.shows(completed);
}

consoleTest(
  "a console has a prompt, verbs, Tab, Ctrl-C, and a history for the next one",
  3,
  async (cluster) => {
    {
      await using terminal = openConsole(cluster);
      await terminal.shows("main QUORUM r1> ");
      await terminal.enter("put 7 'two words' two");
      await terminal.shows(/ok .*acked r1.*TWO of 3.*coordinator r1/s);
      await terminal.shows("main QUORUM r1> ");

      await complete(terminal, "ge", "t ");
      await complete(terminal, "", "7 ");
      await complete(terminal, "on", "e ");
      await terminal.type(KEYS.enter);
      await terminal.shows(/\ntwo words\n/);
      await terminal.shows(/ONE of 3/);
      await terminal.shows("r1> ");
      await complete(terminal, "coordinator ", "r");
      await terminal.type(KEYS.tab);
      await terminal.shows(/r1 +r2 +r3/);
      await terminal.type("2", KEYS.enter);
      await terminal.shows("main QUORUM r2> ");

      await terminal.type("put 7 wrong");
      await terminal.shows("put 7 wrong");
      await terminal.type(KEYS.ctrlC);
      await terminal.shows("r2> ");
      await terminal.enter("consistency one");
      await terminal.shows("main ONE r2> ");
      await terminal.enter("put 8 one");
      await terminal.shows('warning: this stores the text "one"');
      await terminal.shows("r2> ");
      await terminal.enter("put 7 a b c");
      await terminal.shows(
        /error: put takes KEY VALUE \[LEVEL\], but 4 arguments were given: put a value with spaces in quotes/,
      );
      await terminal.enter("get 7");
      await terminal.shows(/\ntwo words\n/);

      await terminal.enter("trace on");
      await terminal.shows("main ONE r2 trace> ");
      await terminal.enter("put 7 traced all");
      await terminal.shows(/received/);
      await terminal.shows(/r1/);
      await terminal.shows("trace> ");
      await terminal.enter("exit");
      assertEquals(await terminal.ended(), 0);
    }
    await using terminal = openConsole(cluster);
    await terminal.shows("main QUORUM r1> ");
    await terminal.type(KEYS.up, KEYS.up);
    await terminal.shows("put 7 traced all");
    await terminal.type(KEYS.enter);
    await terminal.shows(/acked r1 r2 r3/);
    await terminal.enter("history 3");
    await terminal.shows(/exit\n.*put 7 traced all\n.*history 3\n/);
    await terminal.shows("r1> ");
    await terminal.type(KEYS.ctrlD);
    assertEquals(await terminal.ended(), 0);
  },
);

consoleTest(
  "pasted lines are shown before their answers, Ctrl-Z does not suspend, and help is written for the console",
  3,
  async (cluster) => {
    await using terminal = openConsole(cluster);
    await terminal.shows("main QUORUM r1> ");
    await terminal.type("put 1 a\rlevel one\rget 1\r");
    await terminal.shows(/acked .*\n.*main QUORUM r1> level one\n.*level ONE\n.*main ONE r1> get 1\na\nok/s);
    await terminal.shows("main ONE r1> ");
    await terminal.type("get 1");
    await terminal.shows("get 1");
    await terminal.type(KEYS.ctrlZ);
    await terminal.shows(
      "(Ctrl-Z does not suspend the console; type exit or Ctrl-D to leave)\nmain ONE r1> get 1",
    );
    await terminal.type(KEYS.enter);
    await terminal.shows(/\na\nok/);
    await terminal.enter("--help");
    await terminal.shows("each line is a verb with its arguments");
    await terminal.enter("help use");
    await terminal.shows(/EXAMPLES\n {2}use main\n[^]*USAGE\n {2}use \[KEYSPACE\]\n/);
    await terminal.enter("help put");
    const [page] = await terminal.shows(/DESCRIPTION[^]*?(?=main ONE r1> )/);
    assert(!page.includes("stdin"), page);
    await terminal.shows("main ONE r1> ");
    await terminal.type(KEYS.ctrlD);
    assertEquals(await terminal.ended(), 0);
  },
);

consoleTest(
  "a console reports that its coordinator died, and names the live replicas",
  3,
  async (cluster) => {
    await using terminal = openConsole(cluster);
    await terminal.shows("main QUORUM r1> ");
    await terminal.enter("put 7 x");
    await terminal.shows("coordinator r1");
    await terminal.shows("r1> ");
    await terminal.type("get 7");
    await terminal.shows("get 7");
    // The console reports this at once, and keeps the typed text.
    await cluster.kill9("r1");
    await terminal.shows("r1 does not answer; live: r2 r3. To use r2: coordinator r2");
    await terminal.shows("main QUORUM r1> get 7");
    await terminal.type(KEYS.enter);
    await terminal.shows(/unavailable: connection refused by /);
    await terminal.shows("To use r2: coordinator r2");
    await terminal.enter("coordinator r2");
    await terminal.shows("main QUORUM r2> ");
    await terminal.enter("get 7");
    await terminal.shows(/\nx\n/);
    await terminal.enter("coordinator r1");
    await terminal.shows(/unavailable: connection refused by .*; is r1 running\? \(staying with r2\)/);
  },
);

consoleTest(
  "Ctrl-C stops waiting for a paused coordinator; --failover switches to another, and repeats no write",
  3,
  async (cluster) => {
    await using terminal = openConsole(cluster, "--failover");
    await terminal.shows("main QUORUM r1> ");
    await terminal.enter("put 7 x");
    await terminal.shows("coordinator r1");
    await terminal.shows("r1> ");
    await cluster.pause("r1");
    await terminal.enter("put 7 y");
    await terminal.shows("put 7 y\n");
    await terminal.type(KEYS.ctrlC);
    await terminal.shows(
      "stopped waiting; the put may have happened and may still happen, even if a read misses it",
    );
    await terminal.shows("r1> ");
    await terminal.enter("put 7 z");
    await terminal.shows(/timeout: no answer from r1/);
    await terminal.shows(
      "r1 does not answer: switched to r2; the put may have been applied, so it was not repeated",
    );
    await terminal.shows("main QUORUM r2> ");
    await terminal.enter("get 7");
    assertMatch((await terminal.shows(/\n[xyz]\nok/))[0], /x/);
    cluster.resume("r1");
  },
);

consoleTest(
  "a value may have several lines, pasted or typed, and Ctrl-R searches the history",
  1,
  async (cluster) => {
    await using terminal = openConsole(cluster);
    await terminal.shows("main QUORUM r1> ");
    await terminal.enter("put 8 'kept'");
    await terminal.shows(/ok .*r1> /s);
    // First like a terminal that does not mark pasted text, and then like one that does.
    await terminal.type("put 7 'one\rdelete 8\r'\rget 7\r");
    await terminal.shows(/put 7 'one\n'> delete 8\n'> '\n/);
    await terminal.shows(/\none\ndelete 8\n\nok .*r1> /s);
    await terminal.type("put 7 ", KEYS.pasteBegin, "a\rdelete 8\r", KEYS.pasteEnd);
    await terminal.shows(
      "(2 pasted lines were ignored: to insert them into a command, type a ' before and after them)",
    );
    await terminal.shows("r1> put 7 ");
    await terminal.type("'", KEYS.pasteBegin, "a\rdelete\t8\rb", KEYS.pasteEnd, "'\r");
    await terminal.shows(/ok .*r1> /s);
    await terminal.type(KEYS.pasteBegin, "put 7 'Dear John,\rI don't\rdelete 8\r'\r", KEYS.pasteEnd);
    await terminal.shows(/error: .*\(the next 2 lines were not run\)\n.*r1> /s);
    await terminal.enter("put 7 'x");
    await terminal.shows("'> ");
    await terminal.type(KEYS.ctrlC);
    await terminal.shows("main QUORUM r1> ");
    await terminal.enter("get 8");
    await terminal.shows(/\nkept\nok .*r1> /s);

    await terminal.type(KEYS.ctrlR, "put");
    await terminal.shows(`search "put"> put 8 'kept'`);
    await terminal.type(KEYS.enter);
    await terminal.shows(/r1> put 8 'kept'\n*ok .*r1> /s);
  },
);

consoleTest(
  "a paste ends at a failed use or a line that is not understood, and Ctrl-C ends a long verb with a report",
  1,
  async (cluster) => {
    await using terminal = openConsole(cluster);
    await terminal.shows("r1> ");
    await terminal.type(KEYS.pasteBegin, "get 7\rput 7 kept\ruse mian\rdelete 7\rdelete 7", KEYS.pasteEnd);
    await terminal.shows("(the next 2 lines were not run)");
    await terminal.type("\rtxn\rif 7 absent\rthen\rput 7 mine\r");
    await terminal.shows("(the next 3 lines were not run)");
    await terminal.type("get 9\rget 7\rpt 8 copy\rdelete 7\r");
    await terminal.shows(/\nkept\nok.*\(the next line was not run\)/s);
    await terminal.enter("get 7");
    await terminal.shows(/\nkept\nok/);
    const script = await cluster.clientWithInput("use mian\nget 7\n", "--keep-going");
    assertEquals([script.code, script.stdout], [2, ""]);

    await cluster.pause("r1");
    await terminal.enter("wait up");
    await terminal.shows("wait up\n");
    await terminal.type(KEYS.ctrlC);
    await terminal.shows("stopped: not up yet");
    cluster.resume("r1");
  },
);
