/** Tests of the verdict in `src/cli/cluster/change_proposal.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import { type FailedProposal, type Verdict, verdictOn } from "../../../src/cli/cluster/change_proposal.ts";
import type { Agreed } from "../../../src/protocol/agreed.ts";
import type { Failure } from "../../../src/protocol/failure.ts";

type Numbered = Agreed & { readonly number: number };

const OLD = { cluster: "lab", settings: {} };
const WANTED = { cluster: "lab", settings: { failure_timeout_ms: 5000 } };
const OTHER = { cluster: "lab", settings: { failure_timeout_ms: 9000 } };
const BASE: Numbered = { number: 4, content: OLD };

const TIMEOUT: Failure = { code: "timeout", message: "no answer" };
const CONFLICT: Failure = { code: "conflict", message: "another change came first" };
const UNAVAILABLE: Failure = { code: "unavailable", message: "no majority" };

const TIMED_OUT: FailedProposal = {
  base: BASE,
  request: { op: "configure", number: 4, content: WANTED },
  failure: TIMEOUT,
  mayHaveHappened: true,
};
const BEATEN: FailedProposal = { ...TIMED_OUT, failure: CONFLICT, mayHaveHappened: false };
const REFUSED: FailedProposal = { ...TIMED_OUT, failure: UNAVAILABLE };
const CERTIFYING: FailedProposal = {
  ...TIMED_OUT,
  request: { op: "configure", number: 4, content: OLD, certificates: ["mine"] },
};
const RESTORING: FailedProposal = {
  ...TIMED_OUT,
  request: { op: "configure", number: 4, content: OLD, restores: { main: "a" } },
};

const next = (fields: Partial<Agreed>): Numbered => ({ ...BASE, number: 5, ...fields });
const failed = (failure: Failure): Verdict => ({ kind: "failed", failure });
const retry = (number: number): Verdict => ({ kind: "retry", number });
const DONE: Verdict = { kind: "done", number: 5 };

Deno.test("The newest configuration decides what follows a failed proposal", () => {
  const rows: [string, FailedProposal, Numbered | undefined, Verdict][] = [
    ["no replica answers", TIMED_OUT, undefined, retry(4)],
    ["nothing has changed", TIMED_OUT, BASE, retry(4)],
    ["the rival change is not visible yet", BEATEN, BASE, { kind: "wait" }],
    ["a retry is refused", REFUSED, BASE, failed(UNAVAILABLE)],
    ["only the answer was lost", TIMED_OUT, next({ content: WANTED }), DONE],
    ["an attempt before the refusal succeeded", REFUSED, next({ content: WANTED }), DONE],
    ["a rival made the same change", BEATEN, next({ content: WANTED }), failed(CONFLICT)],
    ["a rival made another change", TIMED_OUT, next({ content: OTHER }), failed(TIMEOUT)],
    ["only the number has risen", BEATEN, next({}), retry(5)],
    ["a move is at another step", BEATEN, next({ step: "copy" }), failed(CONFLICT)],
    ["the restore is recorded", RESTORING, next({ restores: { main: "a" } }), DONE],
    ["the restore is not recorded", RESTORING, next({}), retry(5)],
    ["the certificates are stored", CERTIFYING, next({ certificates: ["mine"] }), DONE],
    ["the certificates are not stored", CERTIFYING, next({}), retry(5)],
  ];
  for (const [name, proposal, newest, verdict] of rows) {
    assertEquals(verdictOn(proposal, newest), verdict, name);
  }
});

Deno.test("A proposal is not repeated over the certificates of another command", () => {
  const verdict = verdictOn(CERTIFYING, next({ certificates: ["theirs"] }));
  assert(verdict.kind === "failed");
  assertEquals(verdict.failure.code, "conflict");
});

Deno.test("An update of a token is retried only while no other command has changed or revoked that token", () => {
  const old = { hash: "h", read: ["main"], write: [], monitor: false };
  const wanted = { ...old, monitor: true };
  const updating: FailedProposal = {
    ...TIMED_OUT,
    base: { ...BASE, tokens: { shop: old } },
    request: { op: "configure", number: 4, content: OLD, tokens: { shop: wanted } },
  };
  const kindWith = (tokens: Agreed["tokens"]): string => verdictOn(updating, next({ tokens })).kind;
  assertEquals(kindWith({ shop: wanted }), "done");
  assertEquals(kindWith({ shop: old, other: old }), "retry");
  for (const tokens of [undefined, { shop: { ...old, hash: "new" } }, { shop: { ...old, read: [] } }]) {
    assertEquals(kindWith(tokens), "failed");
  }
});
