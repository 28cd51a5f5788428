/** A restore gives up a copy only with proof that the chosen copy has its last write. @module */
import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import type { Status } from "../../../src/protocol/status.ts";
import { wallMsOf } from "../../../src/versions/stamp.ts";
import { healthOf } from "../../../src/view/health.ts";
import { operatorStep, remediesOf } from "../../../src/view/remedies.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";

const ALL = ["r1", "r2", "r3"];

class Story {
  readonly cluster = new StagedCluster({ memberCount: 3, main: { mode: "strong", keys: "text" } });

  constructor() {
    this.cluster.tick(1000);
    this.put("monday");
  }

  get statuses(): Status[] {
    return ALL.map((id) => this.cluster.stage(id).status());
  }

  put(key: string, value = "v"): void {
    const stage = this.cluster.stage("r2");
    const request = stage.request({ op: "put", key, value });
    this.cluster.tick(1500);
    assertMatch(stage.outcome(request), /^written/);
  }

  get(key: string): string {
    const stage = this.cluster.stage("r2");
    const request = stage.request({ op: "get", key });
    this.cluster.tick(6000);
    return stage.outcome(request);
  }

  stop(ids: readonly string[] = ALL): void {
    for (const id of ids) if (this.cluster.isUp(id)) this.cluster.crash(id);
  }

  start(ids: readonly string[], { isRestored } = { isRestored: false }): void {
    this.stop(ids);
    for (const id of ids) {
      this.cluster.stage(id).restart({ isRestored });
      this.cluster.start(id);
    }
    this.cluster.tick(5000);
  }

  /** Only r1 keeps the put of "tuesday". r2 and r3 go on from older copies, and stop after later writes. */
  fork({ isCompacted }: { readonly isCompacted: boolean }): void {
    const copies = ["r2", "r3"].map((id) => this.cluster.stage(id).copyDirectory());
    this.put("tuesday");
    this.stop();
    for (const putBack of copies) putBack();
    this.start(["r2", "r3"]);
    for (let count = 0; count < 16; count++) this.put("later", isCompacted ? "x".repeat(900_000) : "x");
    this.cluster.tick(5000);
    this.stop();
  }

  /** Asserts that `id` asks which copy to keep, and that no advice makes the choice. Returns the question. */
  question(id: string): string {
    const { statuses } = this;
    const { reason = "" } = statuses[ALL.indexOf(id)]!;
    assertMatch(reason, /--accept-loss main/);
    assertEquals(remediesOf(ALL, statuses), []);
    assertEquals(operatorStep(ALL, statuses)?.remedy, undefined);
    assertMatch(operatorStep(ALL, statuses)!.advice, /choose a copy of main/);
    return healthOf(ALL, statuses).causes.find(({ text }) => text.startsWith(reason))!.text;
  }

  lastWriteOf(id: string): string {
    return new Date(wallMsOf(this.cluster.stage(id).status().groups![0]!.last_stamp!)).toISOString();
  }

  expectTuesdayIfChosen(): void {
    this.cluster.restart("r1", { acceptLoss: ["main"] });
    this.cluster.tick(8000);
    assertMatch(this.get("tuesday"), /^value v/);
  }
}

Deno.test("H32: a restore asks about a copy whose last write lies before the log of the chosen copy", () => {
  const story = new Story();
  story.fork({ isCompacted: true });
  story.start(ALL, { isRestored: true });
  const question = story.question("r2");
  assertStringIncludes(question, `r1 ${story.lastWriteOf("r1")}, r2 ${story.lastWriteOf("r2")}, r3 `);
  story.expectTuesdayIfChosen();
});

Deno.test("H32: a late copy of an earlier directory is kept, although it is shorter and older than the base", () => {
  for (const isRestored of [true, false]) {
    const story = new Story();
    story.fork({ isCompacted: false });
    const r1 = story.cluster.stage("r1");
    const putBack = r1.copyDirectory();
    r1.disk.entries.clear();
    story.start(ALL, { isRestored: true });
    story.put("restored");
    story.stop(["r1"]);
    putBack();
    story.start(["r1"], { isRestored });
    assertStringIncludes(story.question("r1"), story.lastWriteOf("r1"));
    story.expectTuesdayIfChosen();
  }
});

Deno.test("H32: a restore asks before it goes on from a later recovery that lacks a write of another copy", () => {
  const story = new Story();
  story.fork({ isCompacted: false });
  story.cluster.restart("r2", { acceptLoss: ["main"] });
  story.cluster.tick(8000);
  story.stop();
  story.start(ALL, { isRestored: true });
  story.question("r2");
  story.expectTuesdayIfChosen();
});

Deno.test("An older copy that a restore has compared rejoins without a question, also after a restart", () => {
  const story = new Story();
  const putBack = story.cluster.stage("r3").copyDirectory();
  story.put("tuesday");
  story.stop();
  putBack();
  story.start(ALL, { isRestored: true });
  story.stop(["r3"]);
  putBack();
  story.start(["r3"]);
  assertEquals(story.statuses.map(({ groups }) => groups![0]!.voter), [true, true, true]);
  assertMatch(story.get("tuesday"), /^value v/);
});
