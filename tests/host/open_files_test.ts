/** Tests of `src/host/open_files.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import { filesNeeded, placesWithin } from "../../src/host/open_files.ts";
import {
  CONNECTIONS_BEYOND_MAX,
  CONNECTIONS_MAX,
  FILES_RESERVED,
  HTTP_CONNECTIONS_MAX,
  MEMBERS_MAX,
} from "../../src/protocol/limits.ts";

Deno.test("Open, dismissed and refused connections leave room for the files of a replica", () => {
  for (
    const need of [
      { peerCount: 0, hasHttp: true },
      { peerCount: 4, hasHttp: false },
      { peerCount: 3, hasHttp: true },
    ]
  ) {
    for (const filesMax of [filesNeeded(need), 128, 256, 300, 1024, 4096, 8192]) {
      const places = placesWithin(filesMax, need);
      assert(places !== undefined);
      const { wire, http } = places;
      assert(wire >= need.peerCount + 4 && (http >= 4 || !need.hasHttp));
      const beyond = Math.min(CONNECTIONS_BEYOND_MAX, wire) + Math.min(CONNECTIONS_BEYOND_MAX, http);
      const files = 2 * wire + http + beyond + need.peerCount + FILES_RESERVED;
      assert(files <= filesMax, `${wire} and ${http} over HTTP need ${files} of ${filesMax}`);
      const left = filesMax - (files - FILES_RESERVED);
      assert(
        left >= Math.min(150, Math.floor(filesMax / 5)),
        `only ${left} of ${filesMax} are left for the store`,
      );
    }
    assertEquals(placesWithin(filesNeeded(need) - 1, need), undefined);
  }
});

Deno.test("A high limit of open files allows the most connections, and the largest cluster runs with the usual 1024", () => {
  const need = { peerCount: MEMBERS_MAX - 1, hasHttp: true };
  const { wire, http } = placesWithin(Infinity, need)!;
  assertEquals([wire, http], [CONNECTIONS_MAX, HTTP_CONNECTIONS_MAX]);
  assert(filesNeeded(need) <= 1024);
});
