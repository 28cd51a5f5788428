/** A cluster goes on with fewer machines, by the commands that its refusals print. @module */
import { assert, assertEquals } from "@std/assert";
import type { Remedy } from "../../src/protocol/remedy.ts";
import type { Lab } from "../../src/testing/operator/lab.ts";
import { runOperator } from "../../src/testing/operator/run.ts";
import { replaceDirectory, startWith } from "../../src/testing/operator/steps.ts";
import { runClient } from "../../src/testing/operator/terminal.ts";

function story(name: string, steps: (lab: Lab) => Promise<void>): void {
  Deno.test(`fewer machines: ${name}`, async () => {
    const plan = { ids: [1, 2, 3, 4], founderCount: 3, keyspaces: { items: 3, ledger: 3 } };
    const { violation } = await runOperator(1, { plan, story: steps });
    assert(violation === undefined, violation?.sentence);
  });
}

async function lose(lab: Lab, ...ids: string[]): Promise<void> {
  for (const id of ids) {
    replaceDirectory(lab, lab.machine(id)!, "is lost for good");
    lab.machine(id)!.isLost = true;
  }
  await lab.pause(2000);
}

async function must(lab: Lab, line: string): ReturnType<typeof runClient> {
  const printed = await runClient(lab, line);
  assert(printed.ok, `${line}: ${printed.message}`);
  return printed;
}

/** The command with which `line` is refused. */
async function remedyOf(lab: Lab, line: string): Promise<string> {
  const { message, remedy } = await runClient(lab, line);
  assert(remedy !== undefined, `${line}: ${message}`);
  return (remedy as Remedy).command.replace("quartet client ", "");
}

story("one of three is lost", async (lab) => {
  await must(lab, "setting items.default_level THREE");
  await lose(lab, "r3");
  const line = await remedyOf(lab, "member remove r3 --gone --yes");
  assertEquals(line, "member remove r3 --gone --yes --fewer-copies");
  assertEquals((await must(lab, line)).replicas, ["r1", "r2"]);
  assertEquals(lab.placementOf("items")!.config.defaultLevel, "TWO");
});

story("two of three are lost", async (lab) => {
  await lose(lab, "r1", "r3");
  const line = await remedyOf(lab, "member remove r3 --gone --yes");
  assertEquals(line, "member remove r1 r3 --gone --yes --fewer-copies --force");
  assert(/--id r2 .*--accept-loss ledger/.test(await remedyOf(lab, line)));
  startWith(lab, lab.machine("r2")!, { acceptLoss: ["ledger"] });
  await lab.pause(5000);
  assertEquals((await must(lab, line)).replicas, ["r2"]);
});
