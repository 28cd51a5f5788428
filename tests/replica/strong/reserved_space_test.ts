/** Tests of the disk space that a member reserves for its entries: `src/replica/strong/reserved_space.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import type { LogEntry } from "../../../src/consensus/messages.ts";
import type { Command } from "../../../src/messages/command.ts";
import { DiskGuard } from "../../../src/replica/core/disk_guard.ts";
import { ReservedSpace } from "../../../src/replica/strong/reserved_space.ts";

const PUT: LogEntry<Command> = {
  term: 1,
  command: { op: "write", key: "k", value: "x".repeat(1000), stamp: 1 },
};

Deno.test("Entries that a new leader has replaced take no space, also if earlier ones of their batch stay", () => {
  const disk = new DiskGuard(() => 0);
  const reserved = new ReservedSpace(disk);
  reserved.onLogged(1, Array.from({ length: 10 }, () => PUT));
  reserved.onLogged(3, [{ term: 2 }]);
  assert(disk.reservedBytes >= 2000, "the entries that stay still need their space");
  reserved.onApplied(3);
  assertEquals(disk.reservedBytes, 0);
});
