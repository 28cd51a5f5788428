/** Tests of changes of tokens and certificates that other commands overtake. @module */
import { assertEquals } from "@std/assert";
import { propose } from "../../../src/cli/cluster/change_proposal.ts";
import { wholeConfiguration } from "../../../src/cli/cluster/newest.ts";
import { Output } from "../../../src/cli/text/output.ts";
import { orThrow } from "../../../src/client/library/quartet_error.ts";
import type { Change } from "../../../src/placement/changes.ts";
import type { ConfigStatus } from "../../../src/protocol/agreed.ts";
import { inLab } from "../../harness/lab.ts";

type Credentials = Pick<Change, "tokens" | "certificates">;

const TAKEN = "the token shop exists; revoke it first, or choose another name";
const REVOKE = { tokens: { shop: null } };

function create(name: string, digit: number): Credentials {
  return { tokens: { [name]: { hash: String(digit).repeat(64), read: [], write: [], monitor: true } } };
}

Deno.test("A retry does not overwrite the token or the certificates of another command", () =>
  inLab({ founderCount: 3, keyspaces: { main: 3 } }, async (lab) => {
    const call = { caller: lab.callerOf(lab.file), output: new Output({ isJson: true }) };
    const newest = async (): Promise<ConfigStatus> => orThrow(await wholeConfiguration(call));
    const outcomeOf = (base: ConfigStatus, change: Credentials): Promise<string> => {
      const request = { op: "configure", number: base.number, content: base.content, ...change } as const;
      return propose(call, base, request, call.caller.clock.nowMs() + 10_000)
        .then((result) => result.ok ? "ok" : result.failure.code, (error) => error.message);
    };

    const empty = await newest();
    const outcomes = await Promise.all(
      ["r1", "r2", "r3"].map((replica, index) => outcomeOf({ ...empty, replica }, create("shop", index))),
    );
    assertEquals(outcomes.toSorted(), ["ok", TAKEN, TAKEN]);
    assertEquals(await outcomeOf(empty, create("shop", outcomes.indexOf("ok"))), "ok", "the winner retries");
    assertEquals(await outcomeOf(empty, create("other", 4)), "ok", "another name");

    const created = await newest();
    assertEquals(await outcomeOf(created, REVOKE), "ok");
    assertEquals(await outcomeOf(created, REVOKE), "ok", "a second revoke of the same token");
    assertEquals(await outcomeOf(await newest(), create("shop", 5)), "ok");
    assertEquals(await outcomeOf(created, REVOKE), "conflict", "a late revoke spares the new token");

    assertEquals(await outcomeOf(created, { certificates: ["first"] }), "ok");
    assertEquals(await outcomeOf(created, { certificates: ["second"] }), "conflict");

    const ask = call.caller.ask.bind(call.caller);
    call.caller.ask = (replica, request) =>
      ask(replica, request.op === "configure" ? { op: "config" } : request);
    assertEquals(await outcomeOf(empty, create("shop", 6)), TAKEN, "an overtaken replica reports success");
    call.caller.close();
  }));
