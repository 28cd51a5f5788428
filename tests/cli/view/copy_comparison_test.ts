/** Tests of `src/cli/view/copy_comparison.ts`. @module */
import { assertEquals } from "@std/assert";
import { fail, ok, type Result } from "../../../src/base/failure.ts";
import type { Call } from "../../../src/cli/text/verb.ts";
import { CopyComparison } from "../../../src/cli/view/copy_comparison.ts";
import type { Caller } from "../../../src/client/caller.ts";
import type { Failure } from "../../../src/protocol/failure.ts";
import type { RepairedPeer } from "../../../src/protocol/reply.ts";
import { configOf } from "../../harness/replica_stage.ts";

type Answer = Result<readonly RepairedPeer[], Failure>;

const CONFIG = configOf({ main: { keys: "text" }, others: { log: { keys: "text", mode: "strong" } } });

/** A comparison whose replicas answer a dry run like this. */
function comparison(answers: Readonly<Record<string, Answer>>): CopyComparison {
  const caller: Pick<Caller, "ask"> = {
    ask: (replica) => {
      const answer = answers[replica]!;
      const reply = (
        peers: readonly RepairedPeer[],
      ) => ({ kind: "repaired", replica, dry_run: true, peers } as const);
      return Promise.resolve({ replica, result: answer.ok ? ok(reply(answer.value)) : answer });
    },
  };
  return new CopyComparison({ caller, config: CONFIG } as Call);
}

function found(
  id: string,
  end: RepairedPeer["end"],
  keys: readonly string[] = [],
  differing = keys.length,
): RepairedPeer {
  return {
    id,
    end,
    differing,
    keys: keys.map((key) => ({ keyspace: "main", key })),
    sent: 0,
    received: 0,
    bytes: 0,
  };
}

const IDS = ["r1", "r2"];

Deno.test("Copies are equal if no replica has found a difference to another one that is asked", async () => {
  const equal = comparison({
    r1: ok([found("r2", "compared"), found("r3", "failed"), found("r4", "compared", ["a"])]),
    r2: ok([found("r1", "compared")]),
  });
  assertEquals(await equal.missing("main", IDS), []);
});

Deno.test("Keys that several replicas find different are named and counted once", async () => {
  const few = comparison({
    r1: ok([found("r2", "compared", ["a", "b"])]),
    r2: ok([found("r1", "compared", ["b", "c"])]),
  });
  assertEquals(await few.missing("main", IDS), ["3 keys of main differ: a b c"]);
  const one = comparison({ r1: ok([found("r2", "compared", ["a"])]), r2: ok([]) });
  assertEquals(await one.missing(undefined, IDS), ["1 key differs: a"]);
  const many = comparison({ r1: ok([found("r2", "compared", [..."abcdefghij"], 700)]), r2: ok([]) });
  assertEquals(await many.missing("main", IDS), ["more than 100 keys of main differ: a b c d e f g h …"]);
});

Deno.test("Copies of a busy replica are not equal yet; if two cannot be compared in time, the keys have to be read", async () => {
  const busy = comparison({
    r1: ok([found("r2", "busy")]),
    r2: fail({ code: "overloaded", message: "later" }),
  });
  assertEquals(await busy.missing("main", IDS), ["copies of main are being repaired"]);
  const apart = comparison({ r1: ok([{ ...found("r2", "failed"), reason: "r2 is down" }]), r2: ok([]) });
  assertEquals(await apart.missing("main", IDS), ["r1 and r2 were not compared (r2 is down)"]);
  apart.timeoutMs = 0;
  assertEquals(await apart.missing("main", IDS), undefined);
});

Deno.test("Copies of a strong keyspace are equal if their voters have applied the same log", async () => {
  const same = { keyspace: "log", group: "g", voter: true, applied: 9 };
  const missing = (r2: object): Promise<string[] | undefined> => {
    const ask = (replica: string): Promise<unknown> => {
      const groups = [replica === "r2" ? { ...same, ...r2 } : same];
      return Promise.resolve({ replica, result: ok({ kind: "status", status: { groups } }) });
    };
    return new CopyComparison({ caller: { ask }, config: CONFIG } as unknown as Call).missing("log", IDS);
  };
  assertEquals(await missing({}), []);
  assertEquals(await missing({ applied: 8 }), ["r2 has not caught up in log"]);
  assertEquals(await missing({ applied: 10 }), ["r1 has not caught up in log"]);
  assertEquals(await missing({ voter: false }), ["r2 has not caught up in log"]);
  for (const other of [{ group: "h" }, { generation: 1 }, { keyspace: "other" }]) {
    assertEquals(await missing(other), undefined, "the keys have to be read");
  }
});
