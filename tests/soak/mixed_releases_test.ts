/** Simulated clusters whose replicas run this checkout or the previous release. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import type { SourceChange } from "../../scripts/planted/bug.ts";
import { PlantedCopy } from "../../scripts/planted/planted_copy.ts";
import { freshSeed, ROOT } from "../../scripts/repository.ts";
import { scenarioOfSeed } from "../../scripts/sim/draw_flags.ts";
import { mixedReleases } from "../../scripts/sim/mixed_releases.ts";
import { previousRelease } from "../../scripts/sim/previous_release.ts";
import { runSeed } from "../../scripts/soak/soak_processes.ts";
import type { Replica } from "../../src/replica/replica.ts";
import { runScenario } from "../../src/sim/simulation.ts";
import { type Release, type ReleaseOf, THIS_RELEASE } from "../../src/sim/world/release.ts";
import { unless } from "../harness/abilities.ts";
import { LAST_RELEASE, whyNoRelease } from "../harness/last_release.ts";
import { sized } from "../harness/sized.ts";

const MIXED = { isMixed: true };

/** Renames a field of replicated writes in both the encoder and the parser, so that only another release notices. */
const RENAMED_FIELD: readonly SourceChange[] = [
  { file: "transport/codec/write.ts", find: "entries: encoded }", put: "items: encoded }" },
  {
    file: "transport/codec/write.ts",
    find: "entries, after, epoch } = input",
    put: "items: entries, after, epoch } = input",
  },
];

const whyNot = await whyNoRelease(LAST_RELEASE);

Deno.test(unless(whyNot, "No judge objects to clusters of mixed releases from fresh seeds"), async () => {
  const failed: string[] = [];
  const first = freshSeed();
  for (let seed = first; seed < first + sized(3, 50); seed++) {
    const problem = await runSeed(seed, MIXED).then(({ findings }) => findings[0]?.sentence, String);
    if (problem !== undefined) failed.push(`deno task sim ${seed} --mixed: ${problem}`);
  }
  assertEquals(failed, []);
});

Deno.test(
  unless(whyNot, "In mixed seeds both releases run, and replicas are upgraded and downgraded"),
  async () => {
    const previous = await previousRelease();
    assertEquals(previous.QUARTET_VERSION, LAST_RELEASE.version);
    assert(previous.Replica !== THIS_RELEASE.Replica && previous.Engine !== THIS_RELEASE.Engine);
    const switches = new Set<string>();
    for (let seed = 0; seed < 10 && switches.size < 2; seed++) {
      const scenario = scenarioOfSeed(seed, MIXED);
      const lastRun = new Map<string, Release>();
      const releaseOf = watchingSteps(await mixedReleases(scenario), (id, release) => {
        if (lastRun.has(id) && lastRun.get(id) !== release) {
          switches.add(release === previous ? "downgrade" : "upgrade");
        }
        lastRun.set(id, release);
      });
      const { trace } = await runScenario(scenario, { releaseOf });
      assertEquals((await runSeed(seed, MIXED)).trace, trace, "the soak makes the same run");
    }
    assertEquals(switches, new Set(["upgrade", "downgrade"]));
  },
);

/** Seeds with a request that has this text. */
const PINNED = [[67, '"lease":true'], [259_300_003, '"less":'], [4, '"op":"configure"']] as const;

for (const [seed, text] of PINNED) {
  Deno.test(unless(whyNot, `Mixed seed ${seed} fails if the previous release refuses ${text}`), async () => {
    const previous = await previousRelease();
    const scenario = scenarioOfSeed(seed, MIXED);
    assertEquals((await runSeed(seed, MIXED)).findings, []);
    const parseRequestLine: Release["parseRequestLine"] = (line) =>
      previous.parseRequestLine(line?.includes(text) ? line.replace('"op":"', '"op":"unknown_') : line);
    const releaseOf = (): Release => ({ ...previous, parseRequestLine });
    const { findings } = await runScenario(scenario, { releaseOf });
    assertMatch(findings.map(({ sentence }) => sentence).join("\n"), /cannot decode a request/);
  });
}

Deno.test(
  unless(whyNot, "Healthy mixed seeds pass with siblings on slow disks, and with few requests"),
  async () => {
    for (const seed of [18_110_212, 18_110_330]) assertEquals((await runSeed(seed, MIXED)).findings, []);
  },
);

Deno.test(
  unless(whyNot, "Mixed seeds catch a renamed field on the wire, which each release alone passes"),
  async () => {
    await using copy = await PlantedCopy.make([]);
    for (const change of RENAMED_FIELD) await copy.apply(change);
    const soak = await outputOfFailing(copy, "soak --mixed --seeds 3 --cores 1 --keep 0");
    const rerun = /Rerun: deno task (sim \d+ --mixed)$/m.exec(soak)?.[1];
    assert(rerun !== undefined, soak);
    const sim = await outputOfFailing(copy, rerun);
    assertMatch(sim, /the codec lost a message/);
    assertStringIncludes(
      sim.slice(-1000),
      `on ${LAST_RELEASE.version} alone: passes\non this checkout alone: passes\n`,
    );
  },
);

/** Reports each step of a replica with the release whose code takes it. */
function watchingSteps(releaseOf: ReleaseOf, onStep: (id: string, release: Release) => void): ReleaseOf {
  return (id, startCount) => {
    const release = releaseOf(id, startCount);
    class WatchedReplica extends release.Replica {
      override step(...args: Parameters<Replica["step"]>): ReturnType<Replica["step"]> {
        onStep(id, release);
        return super.step(...args);
      }
    }
    return { ...release, Replica: WatchedReplica };
  };
}

/** Runs a task of the copy, which must exit with 1. */
async function outputOfFailing(copy: PlantedCopy, command: string): Promise<string> {
  const [task, ...words] = command.split(" ");
  const args = ["run", "-A", "--no-check", join(copy.root, "scripts", `${task}.ts`), ...words];
  const { code, stdout, stderr } = await new Deno.Command(Deno.execPath(), { args, cwd: ROOT }).output();
  assertEquals(code, 1, `${command}: ${new TextDecoder().decode(stderr)}`);
  return new TextDecoder().decode(stdout);
}
