/** Tests of `src/client/library/key_order.ts`: when a write may be sent beside another one of its key. @module */
import { assert } from "@std/assert";
import { Freezes } from "../../../src/client/freezes.ts";
import { REAL_CLOCK } from "../../../src/client/real_clock.ts";
import { Call, type Execution } from "../../../src/client/library/call.ts";
import type { Route } from "../../../src/client/library/coordinator.ts";
import { KeyOrder } from "../../../src/client/library/key_order.ts";
import { KnownKeyspace } from "../../../src/client/library/keyspaces.ts";
import type { Deadline } from "../../../src/client/library/write_stamps.ts";
import { stampOf } from "../../../src/versions/stamp.ts";

const idle = (): void => {};
const OWNER = {
  freezes: Freezes.of(REAL_CLOCK),
  isOutage: false,
  resume: idle,
  onRefused: idle,
  refresh: idle,
  release: idle,
  onFinished: idle,
};
/** The order compares routes only by identity. */
const ROUTE = {} as Route;
const DEADLINE: Deadline = { stamp: stampOf(1000), atMs: 1000 };

/** Two puts of one key in an eventual keyspace, in the order of their calls. */
function twoPuts(): { readonly order: KeyOrder; readonly first: Call; readonly second: Call } {
  const order = new KeyOrder(idle);
  const keyspace = new KnownKeyspace("main");
  keyspace.mode = "eventual";
  const put = (value: string): Call => {
    const call = new Call(OWNER, { op: "put", key: "k", value }, { timeoutMs: 5000, attemptMs: 5000 }, idle);
    order.enter(call, keyspace);
    return call;
  };
  return { order, first: put("first"), second: put("second") };
}

function send(call: Call): void {
  call.moveTo("batched");
  call.moveTo("sent");
  call.execution = { route: ROUTE, deadline: DEADLINE } as Execution;
}

function refuse(call: Call): void {
  call.onFailure({ code: "unavailable", message: "too few replicas are alive" });
  call.moveTo("backoff");
}

Deno.test("H35 a refused put is not sent again while a later one of its key is in flight", () => {
  const { order, first, second } = twoPuts();
  send(first);
  send(second);
  refuse(first);
  assert(!order.maySend(0, first, ROUTE, DEADLINE), "it would get the later stamp, and undo the second put");
  refuse(second);
  assert(order.maySend(0, first, ROUTE, DEADLINE));
});

Deno.test("H35 a write follows one in flight only with the same route and the same deadline", () => {
  const { order, first, second } = twoPuts();
  send(first);
  assert(order.maySend(0, second, ROUTE, DEADLINE));
  assert(!order.maySend(0, second, {} as Route, DEADLINE), "it could overtake the first put");
  const later = { stamp: stampOf(2000), atMs: 2000 };
  assert(!order.maySend(0, second, ROUTE, later), "it could succeed although the first put is too late");
});
