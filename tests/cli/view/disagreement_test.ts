/** Tests of `src/view/disagreement.ts`. @module */
import { assertEquals } from "@std/assert";
import { disagreements } from "../../../src/view/disagreement.ts";
import type { PeerStatus, Status } from "../../../src/protocol/status.ts";

function statusOf(id: string, peers: readonly Partial<PeerStatus>[], more: Partial<Status> = {}): Status {
  return {
    id,
    cluster: "lab",
    epoch: "9f3a",
    version: "0.1.0",
    ready: true,
    recovering: false,
    disk_full: false,
    uptime_ms: 0,
    peers: peers.map((peer) => ({
      id: "r3",
      address: "10.0.0.3:7411",
      alive: true,
      recovering: false,
      hints: 0,
      hint_bytes: 0,
      ...peer,
    })),
    counters: {},
    ...more,
  };
}

Deno.test("A different address is reported only if it is unreachable and another replica reaches the other one", () => {
  const reached = statusOf("r1", [{}]);
  const elsewhere = { address: "10.0.0.9:7411" };
  const missed = { ...elsewhere, alive: false };
  assertEquals(disagreements([reached, statusOf("r2", [missed])]), [
    "r2 cannot reach r3 at 10.0.0.9:7411, but r1 reaches it at 10.0.0.3:7411: " +
    "correct the address of r3 in the configuration of r2, and restart r2",
  ]);
  const warnings = [{ name: "unreachable:r3", text: "r2 says it itself" }];
  const silent = [
    statusOf("r2", [elsewhere]),
    statusOf("r2", [{ alive: false }]),
    statusOf("r2", [missed], { warnings }),
  ];
  for (const other of silent) assertEquals(disagreements([reached, other]), []);
  assertEquals(disagreements([statusOf("r1", [{ alive: false }]), statusOf("r2", [missed])]), []);
});

Deno.test("A replica that only some of the others reach is reported, even if only one replica answers", () => {
  const cut = statusOf("r1", [{ alive: false, reached_by: ["r2", "r4"] }]);
  const sentences = ["r1 cannot reach r3, but r2 r4 can: check the network between r1 and r3"];
  assertEquals(disagreements([cut]), sentences);
  assertEquals(disagreements([cut, statusOf("r2", [{}])]), sentences);
});
