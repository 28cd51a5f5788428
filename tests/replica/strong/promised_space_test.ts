/** Tests of the disk space that a member promises for its entries: `src/replica/strong/promised_space.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import type { Entry } from "../../../src/consensus/messages.ts";
import type { Command } from "../../../src/messages/command.ts";
import { DiskGuard } from "../../../src/replica/core/disk_guard.ts";
import { PromisedSpace } from "../../../src/replica/strong/promised_space.ts";

const PUT: Entry<Command> = {
  term: 1,
  command: { op: "write", key: "k", value: "x".repeat(1000), stamp: 1 },
};

Deno.test("Entries that a new leader has replaced take no space, also if earlier ones of their batch stay", () => {
  const disk = new DiskGuard(() => 0);
  const promised = new PromisedSpace(disk);
  promised.onLogged(1, Array.from({ length: 10 }, () => PUT));
  promised.onLogged(3, [{ term: 2 }]);
  assert(disk.promisedBytes >= 2000, "the entries that stay still need their space");
  promised.onStoring(3);
  assertEquals(disk.promisedBytes, 0);
});
