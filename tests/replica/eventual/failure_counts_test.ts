/** The messages of failed requests name the condition that was not met, and do not contradict their own counts. @module */
import { assertMatch } from "@std/assert";
import { FORMAT } from "../../../src/protocol/format.ts";
import { configOf, ReplicaStage } from "../../harness/replica_stage.ts";

const SMALL = { memberCount: 3, settings: { request_timeout_ms: 500 } };

/** The message of a put at QUORUM that these peers acknowledge before its deadline. */
function messageAfter(stage: ReplicaStage, peers: readonly string[], { recovering = false } = {}): string {
  const put = stage.put(7, "x", "QUORUM");
  const { round } = stage.takeSent("write")[0]!.message;
  for (const peer of peers) stage.deliver(peer, { type: "written", round, ...recovering && { recovering } });
  stage.tick(500);
  return stage.failure(put).message;
}

Deno.test("A put that waits for the disk of its coordinator names that disk", () => {
  const expected = [
    [
      ["r2", "r3"],
      /^the write is stored on r2 r3, but its coordinator r1 must store it too; the disk of r1 is too slow/,
    ],
    [["r2"], /^QUORUM needs 2 acknowledgements; 1 arrived \(r2\); the disk of r1 is too slow/],
  ] as const;
  for (const [peers, message] of expected) {
    const stage = ReplicaStage.whole(SMALL);
    stage.disk.isHeld = true;
    assertMatch(messageAfter(stage, peers), message);
  }
});

Deno.test("A put that only recovering replicas acknowledge says that they do not count", () => {
  assertMatch(
    messageAfter(ReplicaStage.whole(SMALL), ["r2", "r3"], { recovering: true }),
    /1 arrived \(r1\); recovering replicas do not count \(r2 r3\); the write/,
  );
});

Deno.test("A put of a moving key counts the acknowledgements among the replicas that lack them", () => {
  const [former, content] = [3, 5].map((memberCount) => configOf({ ...SMALL, memberCount }).content);
  const stage = ReplicaStage.whole({
    agreed: { content: content!, former: former!, step: "copy", joint: true, format: FORMAT },
  });
  assertMatch(
    messageAfter(stage, ["r2"]),
    /^the key is moving, and QUORUM needs 3 acknowledgements from r1 r2 r3 r4 r5; 2 arrived \(r1 r2\)/,
  );
  assertMatch(messageAfter(stage, ["r4", "r5"]), /needs 2 acknowledgements from r1 r2 r3; 1 arrived \(r1\)/);
});
