/** Tests of learners, on whole replicas: `src/replica/strong/member.ts` with its snapshots. @module */
import { assert, assertEquals } from "@std/assert";
import { StagedCluster } from "../../harness/staged_cluster.ts";

/** A short log, and small parts of a snapshot. */
const SETTINGS = { value_bytes_max: 1024, segment_bytes: 65_536 };
const VALUE = "x".repeat(500);
const KEYS = 20;
const TICK_MS = 50;

Deno.test("A slow learner needs only one snapshot, however much is written meanwhile", () => {
  const cluster = new StagedCluster({
    memberCount: 3,
    main: { mode: "strong", keys: "text" },
    settings: SETTINGS,
  });
  cluster.tick(1000);
  const leader = cluster.stage("r1");
  let count = 0;
  const write = (): void => {
    for (let i = 0; i < 4; i++) leader.put(`k${++count % KEYS}`, VALUE, "LINEARIZABLE");
    cluster.tick(TICK_MS);
  };
  for (let i = 0; i < 100; i++) write();
  cluster.crash("r3");
  cluster.start("r3", { epoch: "e9" });
  // Each part is lost once, and arrives when it is sent again.
  const sent = new Set<string>();
  cluster.isCarried = ({ message }) => {
    if (message.type !== "group" || message.body.kind !== "snapshot") return true;
    const name = `${message.body.id} ${message.body.part}`;
    return sent.size === sent.add(name).size;
  };
  const isVoter = (): boolean => cluster.stage("r3").status().groups![0]!.voter;
  for (let i = 0; i < 400 && !isVoter(); i++) write();
  assertEquals(new Set([...sent].map((name) => name.split(" ")[0])).size, 1, "snapshots started");
  // Two values fit into a part.
  assert(sent.size >= KEYS / 2, `a snapshot in ${sent.size} parts`);
  assert(isVoter());
});
