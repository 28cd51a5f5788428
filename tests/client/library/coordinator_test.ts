/** Tests of `src/client/library/coordinator.ts`: where a client goes after a failure. @module */
import { assertEquals } from "@std/assert";
import { Caller, type CallerLink } from "../../../src/client/caller.ts";
import { Coordinator } from "../../../src/client/library/coordinator.ts";
import { REAL_CLOCK } from "../../../src/client/real_clock.ts";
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
    coordinator.leave(coordinator.resolveRoute(), { silent: "r2" });
    return caller.resolveCoordinator();
  });
}

Deno.test("A client passes over a silent replica, but not twice in a row, since only it may have the key", () => {
  assertEquals(visited((number) => `r${number}`), ["r3", "r1", "r2", "r3"]);
});

Deno.test("A client passes over a silent replica that it knows by its address", () => {
  assertEquals(visited((number) => `h:${number}`), ["h:3", "h:1", "h:2", "h:3"]);
});

Deno.test("After a long freeze a client replaces even its direct connections, which a NAT may have dropped", () => {
  const retired: unknown[] = [];
  let wallMs = 0;
  const caller = new Caller({
    link: { ...LINK, retire: (id, options) => retired.push([id, options]) },
    clock: { ...REAL_CLOCK, wallMs: () => wallMs },
    replicas: [{ id: "r1", host: "h", port: 1 }],
    areAllMembers: true,
    timeoutMs: 1000,
  });
  const coordinator = new Coordinator(caller, { hasHeartbeats: true }, idle);
  for (wallMs of [0, 4000, 60_000]) coordinator.onUse();
  assertEquals(retired, [["r1", { evenIfDirect: true }]]);
});
