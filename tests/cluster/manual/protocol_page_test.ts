/** Runs the requests and the Python example of the manual's page on the protocol, on a local cluster. @module */
import { assert, assertEquals } from "@std/assert";
import { manualPage } from "../../../src/manual/manual.ts";
import { quartetCommand } from "../../../src/testing/quartet_command.ts";
import { unless, whyNoProgram } from "../../harness/abilities.ts";
import { LoneMachine } from "../../harness/lone_machine.ts";
import { whyNoNamespaces } from "../../harness/namespaces.ts";
import { binaryUnderTest } from "../../harness/processes.ts";

/** Sends its arguments as lines, one after the other, and prints the answers without the hello. */
const TYPIST = `
import socket, sys
lines = socket.create_connection(("127.0.0.1", 7411), timeout=30).makefile("rw")
lines.readline()
for request in sys.argv[1:]:
    print(request, file=lines, flush=True)
    print(lines.readline(), end="")
`;

function blocksIn(language: string): string[] {
  const blocks = manualPage("protocol")!.matchAll(new RegExp("^```" + language + "\n([^]*?)^```$", "gm"));
  return [...blocks].map(([, code]) => code!);
}

Deno.test(
  unless(
    await whyNoNamespaces() ?? await whyNoProgram("python3"),
    "manual: the requests and the Python example of the protocol page work on a local cluster",
  ),
  async (t) => {
    await using machine = await LoneMachine.make();
    const here = machine.folder("here");
    const quartet = (line: string): string[] => quartetCommand(binaryUnderTest(), line.split(" ")).flat();
    const run = async (...command: string[]): Promise<string> => {
      const { code, stdout, stderr } = await machine.run(here, ...command);
      assertEquals(code, 0, stdout + stderr);
      return stdout;
    };
    const answersTo = async (...requests: string[]): Promise<Record<string, unknown>[]> =>
      (await run("python3", "-c", TYPIST, ...requests)).trim().split("\n").map((line) => JSON.parse(line));
    await run(...quartet("replica --local --detach"));
    await run(...quartet("client wait up --timeout 30s"));

    await t.step("the requests succeed as they are printed", async () => {
      const requests = blocksIn("json request").join("").trim().split("\n");
      const answers = await answersTo(...requests);
      for (const [index, request] of requests.entries()) {
        assert(answers[index]!["ok"], `${request} is answered ${JSON.stringify(answers[index])}`);
      }
      assertEquals(answers[1]!["value"], "hello");
    });
    await t.step("an unknown field is refused", async () => {
      const [answer] = await answersTo('{"id":1,"op":"put","key":"k","value":"v","consistency":"ALL"}');
      assertEquals([answer!["ok"], answer!["error"]], [false, "malformed_request"]);
    });
    await t.step("the example in Python prints what its comments say", async () => {
      assertEquals(await run("python3", "-c", blocksIn("python")[0]!), "r1\nhello\n");
    });
  },
);
