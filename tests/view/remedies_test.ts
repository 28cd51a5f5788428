/** Tests of `src/view/remedies.ts`: which replicas are told to give up their data. @module */
import { assertEquals } from "@std/assert";
import type { Status } from "../../src/protocol/status.ts";
import { forksAmong, remediesOf, straysAmong } from "../../src/view/remedies.ts";
import { ReplicaStage } from "../harness/replica_stage.ts";

function statusOf(id: string, memberCount: number, fields: Partial<Status> = {}): Status {
  return { ...ReplicaStage.whole({ id, memberCount }).status(), ...fields };
}

Deno.test("A replica of the previous release, which reports no identity, is no stray", () => {
  const known = { identity: "a", configuration: { number: 5, hash: "x" } };
  assertEquals(straysAmong([statusOf("r1", 2, known), statusOf("r2", 2, { directory: undefined })]), []);
});

Deno.test("Of two clusters of one replica each, the one that was founded with both is right", () => {
  const invited = { warnings: [{ name: "second_cluster", text: "" }] };
  assertEquals(straysAmong([statusOf("r1", 2, { identity: "a" }), statusOf("r2", 2, invited)]), ["r1"]);
  assertEquals(straysAmong([statusOf("r1", 1, invited), statusOf("r2", 2, { identity: "a" })]), ["r1"]);
});

Deno.test("Of two configurations on as many replicas, the one that was started last is the fork", () => {
  const side = (id: string, uptime_ms: number): Status =>
    statusOf(id, 2, { identity: "a", configuration: { number: 2, hash: id }, uptime_ms });
  assertEquals(forksAmong([side("r1", 1000), side("r2", 9000)]).map(({ id }) => id), ["r1"]);
});

Deno.test("A new directory that waits for a member that the client does not know may have a wrong file", () => {
  const r1 = new ReplicaStage({ memberCount: 2 });
  r1.tick();
  assertEquals(remediesOf(["r1"], [r1.status()]).map(({ command, on }) => `${on}: ${command}`), [
    "r2: quartet replica --config FILE --id r2 --data DIR",
    "r2: quartet client config > agreed.toml",
    "r1: quartet client config > agreed.toml",
  ]);
});
