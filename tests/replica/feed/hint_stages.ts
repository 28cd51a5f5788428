/** Replicas with hints, for the tests of this folder. @module */
import { assertEquals } from "@std/assert";
import type { Message } from "../../../src/messages/envelope.ts";
import { ReplicaStage } from "../../harness/replica_stage.ts";

/** A complete replica whose peer r4 is dead, with a hint for each of these keys. */
export function withHintsForR4(
  keys: readonly number[],
  settings: Readonly<Record<string, number>> = {},
): ReplicaStage {
  const stage = ReplicaStage.whole({ settings });
  stage.lose("r4");
  for (const key of keys) {
    const put = stage.put(key, `v${key}`);
    const { round } = stage.takeSent("write")[0]!.message;
    for (const peer of ["r2", "r3"]) stage.ack(peer, round);
    assertEquals(stage.outcome(put), "written acked=r1 owed=r2,r3,r4");
  }
  stage.tick();
  return stage;
}

/** The keys that were sent to r4 as hints since the last call. */
export function hintsSent(stage: ReplicaStage): { key: unknown; round: number }[] {
  return stage.takeSent("write").filter(({ to, message }) => to === "r4" && message.cause === "hint")
    .flatMap(({ message: { entries, round } }) => entries.map(({ key }) => ({ key, round })));
}

/** The hints for r4 in `status`. */
export function r4Status(stage: ReplicaStage): { hints: number; hint_bytes: number } {
  const { hints, hint_bytes } = stage.status().peers.find(({ id }) => id === "r4")!;
  return { hints, hint_bytes };
}

/** A temporary refusal of a write batch, which makes its keys hints at once. */
export function refusalOf(round: number): Message {
  return { type: "refused", round, code: "overloaded", message: "no" };
}
