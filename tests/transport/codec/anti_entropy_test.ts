/** Tests of `src/messages/anti_entropy.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import { parseMessage } from "../../../src/transport/codec/message.ts";

Deno.test("Limits on anti-entropy messages apply, and hashes, spans and digests must be complete", () => {
  const compare = {
    type: "compare",
    round: 1,
    keyspace: "main",
    width: 16,
    parts: 16,
    ranges: [],
    hashes: "",
  };
  const list = { type: "list", round: 1, keyspace: "main", spans: [], digests: [] };
  const listed = { type: "listed", round: 1, entries: [], wants: [] };
  const versions = [{ stamp: 1, origin: "r1.a" }];
  const digest = [1, 2, "AAAAAAAAAAA"];
  assert(
    parseMessage({ ...compare, ranges: Array(256).fill(1), hashes: "A".repeat(11 * 4096) }) !== undefined,
  );
  assert(
    parseMessage({ ...list, spans: Array(1024).fill(1), digests: Array(1024).fill(digest) }) !== undefined,
  );
  for (
    const wrong of [
      { ...compare, ranges: Array(257).fill(1) },
      { ...compare, hashes: "A".repeat(11 * 4097) },
      { ...compare, hashes: "A".repeat(12) },
      { ...compare, hashes: "AAAAAAAAAA!" },
      { type: "compared", round: 1, differ: Array(4097).fill(1), lacking: [] },
      { ...list, spans: [1] },
      { ...list, spans: Array(1026).fill(1) },
      { ...list, digests: Array(1025).fill(digest) },
      { ...list, digests: [[1, 2]] },
      { ...list, digests: [[1, 2, "AAAAAAAAAA"]] },
      { ...list, digests: [[1, 0, "AAAAAAAAAAA"]] },
      { ...list, digests: [[null, 2, "AAAAAAAAAAA"]] },
      { ...listed, wants: Array(1025).fill(1) },
      { ...listed, entries: Array(1025).fill({ key: 1, versions }) },
      { type: "give", round: 1, keyspace: "main", entries: [{ key: 1, versions: [] }] },
    ]
  ) assertEquals(parseMessage(wrong), undefined, JSON.stringify(wrong).slice(0, 100));
});
