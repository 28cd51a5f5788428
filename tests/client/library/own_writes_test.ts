/** Tests of `src/client/library/own_writes.ts`. @module */
import { assertEquals } from "@std/assert";
import type { Route } from "../../../src/client/library/coordinator.ts";
import { Keyspaces } from "../../../src/client/library/keyspaces.ts";
import { OwnWrites } from "../../../src/client/library/own_writes.ts";
import type { Receipt } from "../../../src/protocol/reply.ts";

Deno.test("A get in a strong keyspace is raised, though an eventual one of its name had the default QUORUM", () => {
  const keyspaces = new Keyspaces();
  const own = new OwnWrites(keyspaces);
  const get = { op: "get", keyspace: "carts", key: "a" } as const;
  for (const level of ["QUORUM", "LINEARIZABLE"]) {
    const receipt = { keyspace: "carts", copies: 3, level, acked: ["r1", "r2"] } as unknown as Receipt;
    own.onWritten(
      0,
      keyspaces.onWritten({ ...get, op: "put", value: "b" }, receipt),
      {} as Route,
      "a",
      receipt,
    );
  }
  assertEquals(own.overlapping(1, get), { ...get, level: "LINEARIZABLE" });
});
