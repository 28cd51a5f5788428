/** The playground with the replacements for Node's modules that it uses in a browser. @module */
import { assertEquals, assertMatch } from "@std/assert";
import { join, toFileUrl } from "@std/path";
import { bundleForBrowser } from "../../../scripts/playground.ts";
import { ROOT } from "../../../scripts/repository.ts";
import { runCommand } from "../../harness/processes.ts";

const PLAYGROUND = join(ROOT, "src/playground");
const urlOf = (name: string): string => JSON.stringify(toFileUrl(join(PLAYGROUND, name)).href);

/** Restarts one replica and wipes another under load, and prints the hash of each run. */
const PROGRAM = `
import { parseLink } from ${urlOf("plan.ts")};
import { Run } from ${urlOf("run.ts")};
const actions = "do=0,load&do=300,kill,r3&do=600,kill,r3&do=900,wipe,r2";
async function play(kind) {
  const link = "seed=1&replicas=3&kind=" + kind + "&challenge=&at=0&" + actions;
  const run = await Run.start(parseLink(link, []).value.plan);
  while (run.nowMs < 2000) await run.step();
  console.log(run.sim.world.traceHash, run.members.every(({ isUp }) => isUp));
}
play("quorum").then(() => play("strong")).then(() => Deno.exit());`;

/** A browser delivers a message only after all pending promise callbacks, and Deno does not. */
const BROWSER_CHANNEL = `globalThis.MessageChannel = class {
  port1 = {};
  port2 = { postMessage: () => setImmediate(() => this.port1.onmessage()) };
};`;

async function outputOf(path: string): Promise<string> {
  const { stdout, stderr } = await runCommand(Deno.execPath(), ["run", "-A", "--no-config", path]);
  return stdout + stderr;
}

Deno.test("A run of the playground is the same with the browser's runtime", async () => {
  const directory = await Deno.makeTempDir({ prefix: "quartet-test-" });
  try {
    const source = join(directory, "source.js");
    const bundle = join(directory, "bundle.js");
    await Deno.writeTextFile(source, PROGRAM);
    await bundleForBrowser(source, bundle);
    await Deno.writeTextFile(bundle, BROWSER_CHANNEL + await Deno.readTextFile(bundle));
    const real = await outputOf(source);
    assertMatch(real, /^(\w+ true\n){2}$/);
    assertEquals(await outputOf(bundle), real);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});
