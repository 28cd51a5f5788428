/** Tests of `src/client/library/coordinator.ts`: where a client goes after a failure. @module */
import { assertEquals } from "@std/assert";
import { Caller, type CallerLink } from "../../../src/client/caller.ts";
import { Coordinator } from "../../../src/client/library/coordinator.ts";
import type { Status } from "../../../src/protocol/status.ts";

const idle = (): void => {};
const LINK: CallerLink = { attempt: idle, onLost: idle, learn: idle, another: () => LINK, close: idle };

/** The replicas that a client goes through, if its requests keep timing out where they are forwarded to r2. */
function visited(nameOf: (number: number) => string): string[] {
  const replicas = [1, 2, 3].map((port) => ({ id: nameOf(port), host: "h", port }));
  const caller = new Caller({ link: LINK, replicas, areAllMembers: false, timeoutMs: 1000 });
  const peers = [2, 3].map((port) => ({ id: `r${port}`, address: `h:${port}` }));
  caller.tryPeersOf({ id: "r1", cluster: "test", peers } as unknown as Status, nameOf(1));
  const coordinator = new Coordinator(caller, { hasHeartbeats: false }, () => {});
  return Array.from({ length: 4 }, () => {
    coordinator.leave(coordinator.route, { silent: "r2" });
    return caller.coordinator;
  });
}

Deno.test("A client passes over a silent replica, but not twice in a row, since only it may have the key", () => {
  assertEquals(visited((number) => `r${number}`), ["r3", "r1", "r2", "r3"]);
});

Deno.test("A client passes over a silent replica that it knows by its address", () => {
  assertEquals(visited((number) => `h:${number}`), ["h:3", "h:1", "h:2", "h:3"]);
});
