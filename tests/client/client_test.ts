/** Tests of `src/client/client.ts` with a simulated clock. @module */
import { assert, assertEquals } from "@std/assert";
import { fail, ok } from "../../src/base/failure.ts";
import { type Attempt, type AttemptEnd, Client, type Link, type Outcome } from "../../src/client/client.ts";
import { type Failure, isDefinite } from "../../src/protocol/failure.ts";
import type { Reply } from "../../src/protocol/reply.ts";
import type { Request } from "../../src/protocol/request.ts";

/** A link whose attempts wait until the test ends them. */
class ScriptedLink implements Link {
  readonly attempts: { attempt: Attempt; done: (nowMs: number, end: AttemptEnd) => void }[] = [];

  attempt(attempt: Attempt, done: (nowMs: number, end: AttemptEnd) => void): void {
    this.attempts.push({ attempt, done });
  }

  /** Ends the latest attempt. */
  end(nowMs: number, end: AttemptEnd): void {
    this.attempts.at(-1)!.done(nowMs, end);
  }

  asked(): string[] {
    return this.attempts.map(({ attempt }) => attempt.replica);
  }
}

const PUT: Request = { op: "put", key: 7, value: "x" };
const GET: Request = { op: "get", key: 7 };
const DONE: Reply = { kind: "held", replica: "r1", entries: [], more: false };
const ANSWERED: AttemptEnd = { kind: "answered", result: ok(DONE) };
const REFUSED: AttemptEnd = { kind: "unreachable", reason: "connection refused" };

function started(coordinator?: string): { link: ScriptedLink; client: Client; outcomes: Outcome[] } {
  const link = new ScriptedLink();
  const replicas = ["r1", "r2", "r3"];
  const client = new Client({
    replicas,
    link,
    timeoutMs: 1000,
    coordinator,
  });
  return { link, client, outcomes: [] };
}

Deno.test("a client stays with the replica that answered first", () => {
  const { link, client, outcomes } = started();
  client.begin(0, GET, (outcome) => outcomes.push(outcome));
  link.end(1, REFUSED);
  link.end(2, ANSWERED);
  client.begin(10, GET, (outcome) => outcomes.push(outcome));
  link.end(11, ANSWERED);
  assertEquals(link.asked(), ["r1", "r2", "r2"]);
  assertEquals(outcomes.map(({ replica, result }) => [replica, result.ok]), [["r2", true], ["r2", true]]);
  assertEquals(client.resolveCoordinator(), "r2");
});

Deno.test("a write goes to the next replica only when no connection to the first could be made", () => {
  const { link, client, outcomes } = started();
  client.begin(0, PUT, (outcome) => outcomes.push(outcome));
  link.end(1, { kind: "answered", result: fail({ code: "connection_lost", message: "lost" }) });
  assertEquals(link.asked(), ["r1"]);
  assertEquals(outcomes[0]!.result, fail({ code: "connection_lost", message: "lost" }));
});

Deno.test("a definite refusal of the coordinator is returned and not tried elsewhere", () => {
  const { link, client, outcomes } = started();
  client.begin(0, PUT, (outcome) => outcomes.push(outcome));
  link.end(1, { kind: "answered", result: fail({ code: "unavailable", message: "1 is live" }) });
  assertEquals(link.asked(), ["r1"]);
  assertEquals(outcomes.length, 1);
});

Deno.test("a replica out of service is skipped, and its answer is returned if no other replica can be reached", () => {
  const outOfService = fail({ code: "unavailable", message: "r1 has stopped", elsewhere: true } as const);
  const { link, client, outcomes } = started();
  const ask = (): void => client.begin(0, PUT, (outcome) => outcomes.push(outcome));
  ask();
  link.end(1, { kind: "answered", result: outOfService });
  link.end(2, ANSWERED);
  assertEquals(outcomes, [{ result: ok(DONE), replica: "r2" }]);
  ask();
  link.end(3, REFUSED);
  link.end(4, { kind: "answered", result: outOfService });
  link.end(5, REFUSED);
  assertEquals(link.asked(), ["r1", "r2", "r2", "r1", "r3"]);
  assertEquals(outcomes[1], { result: outOfService, replica: "r1" });
});

Deno.test("a client turns away from its coordinator once, however many requests report it", () => {
  const { link, client } = started();
  for (let i = 0; i < 2; i++) client.turnAway("r1");
  client.begin(0, PUT, () => {});
  client.turnAway();
  client.begin(0, PUT, () => {});
  client.turnTo("r2", { stays: true });
  client.turnAway("r2");
  client.begin(0, PUT, () => {});
  assertEquals(link.asked(), ["r2", "r3", "r2"]);
});

Deno.test("when no replica can be reached the failure is definite and names them all", () => {
  const { link, client, outcomes } = started();
  client.begin(0, PUT, (outcome) => outcomes.push(outcome));
  for (let i = 0; i < 3; i++) link.end(i, REFUSED);
  const { result } = outcomes[0]!;
  assert(!result.ok);
  assertEquals(result.failure.code, "unavailable");
  assertEquals(
    result.failure.message,
    "no replica can be reached (r1: connection refused; r2: connection refused; r3: connection refused); " +
      "is the cluster running? Nothing was sent.",
  );
  assert(isDefinite(result.failure));
  client.onTick(1_000_000);
  assertEquals(outcomes.length, 1);
});

Deno.test("the first replica gets enough time to connect, and others are asked only if time is left", () => {
  const link = new ScriptedLink();
  const outcomes: Outcome[] = [];
  const client = new Client({ replicas: ["r1", "r2", "r3"], link, timeoutMs: 150 });
  client.begin(0, PUT, (outcome) => outcomes.push(outcome));
  assertEquals(link.attempts[0]!.attempt.connectByMs, 100);
  link.end(100, { kind: "unreachable", reason: "no answer" });
  assertEquals(link.attempts[1]!.attempt.connectByMs, 150);
  link.end(151, { kind: "unreachable", reason: "no answer" });
  assertEquals(link.asked(), ["r1", "r2"]);
  const { result } = outcomes[0]!;
  assert(!result.ok && isDefinite(result.failure));
  assertEquals(
    result.failure.message,
    "no replica can be reached (r1: no answer; r2: no answer; no time was left for r3); " +
      "is the cluster running? Nothing was sent.",
  );
});

Deno.test("a given coordinator is the only one asked", () => {
  const { link, client, outcomes } = started("r2");
  client.begin(0, PUT, (outcome) => outcomes.push(outcome));
  link.end(1, REFUSED);
  assertEquals(link.asked(), ["r2"]);
  const { result } = outcomes[0]!;
  assert(!result.ok);
  assertEquals(result.failure.message, "connection refused; is r2 running? Nothing was sent.");
});

Deno.test("asking one replica directly does not move the choice of coordinator", () => {
  const { link, client, outcomes } = started();
  client.begin(0, { op: "status" }, (outcome) => outcomes.push(outcome), { replica: "r3" });
  link.end(1, ANSWERED);
  assertEquals(client.resolveCoordinator(), "r1");
  assertEquals(outcomes[0]!.replica, "r3");
});

Deno.test("a write without an answer by its deadline ends once, as an unknown outcome", () => {
  const { link, client, outcomes } = started();
  client.begin(0, PUT, (outcome) => outcomes.push(outcome));
  client.onTick(999);
  assertEquals(outcomes.length, 0);
  client.onTick(1000);
  link.end(1001, ANSWERED);
  client.onTick(2000);
  assertEquals(outcomes.length, 1);
  const { result } = outcomes[0]!;
  assert(!result.ok);
  assertEquals(result.failure.code, "timeout");
  assertEquals(
    result.failure.message,
    "no answer from r1 within 1000 ms (stopped or paused?); the put may have happened and may still happen, even if a read " +
      "misses it: repeat it only if it can safely happen twice",
  );
  assert(!isDefinite(result.failure));
});

Deno.test("a read without an answer by its deadline is definite: reading changes nothing", () => {
  const { client, outcomes } = started();
  client.begin(0, GET, (outcome) => outcomes.push(outcome));
  client.onTick(1000);
  const { result } = outcomes[0]!;
  assert(!result.ok && isDefinite(result.failure));
});

Deno.test("a change of the configuration without an answer may have happened", () => {
  const { client, outcomes } = started();
  client.begin(0, { op: "configure", number: 1, content: {} }, (outcome) => outcomes.push(outcome));
  client.onTick(1000);
  const { result } = outcomes[0]!;
  assert(!result.ok && !isDefinite(result.failure));
});

Deno.test("each replica gets its share of the time to connect, and time is left to answer", () => {
  const { link, client } = started();
  client.begin(0, GET, () => {});
  assertEquals(link.attempts[0]!.attempt.connectByMs, 250);
  link.end(250, REFUSED);
  link.end(500, REFUSED);
  assertEquals(link.attempts.map(({ attempt }) => attempt.connectByMs), [250, 500, 750]);
  assertEquals(link.attempts.map(({ attempt }) => attempt.timeoutMs), [1000, 1000, 1000]);
});

Deno.test("a link may answer during the call", () => {
  const link: Link = { attempt: (_, done) => done(0, ANSWERED) };
  const client = new Client({ replicas: ["r1"], link, timeoutMs: 1000 });
  let isDone = false;
  client.begin(0, GET, () => isDone = true);
  assert(isDone);
});

Deno.test("requests in flight end independently, in any order", () => {
  const { link, client } = started();
  const ended: number[] = [];
  for (let i = 0; i < 3; i++) client.begin(i, GET, () => ended.push(i));
  link.attempts[2]!.done(5, ANSWERED);
  link.attempts[0]!.done(6, ANSWERED);
  client.onTick(1001);
  assertEquals(ended, [2, 0, 1]);
});

function refusal(code: Failure["code"], message: string = code): AttemptEnd {
  return { kind: "refused", failure: { code, message } };
}

/** The result of a put whose attempts end like this. */
function resultAfter(...ends: AttemptEnd[]): Outcome["result"] {
  const { link, client, outcomes } = started();
  client.begin(0, PUT, (outcome) => outcomes.push(outcome));
  for (const end of ends) link.end(1, end);
  assertEquals(link.asked().length, ends.length);
  return outcomes[0]!.result;
}

Deno.test("the refusal of one replica is not the cluster's, but that of most replicas is", () => {
  const [revoked, foreign] = [refusal("unauthorized", "revoked"), refusal("wrong_cluster")];
  const final = { code: "unauthorized", message: "revoked" } as const;
  assertEquals(resultAfter(revoked, foreign, ANSWERED), ok(DONE));
  assertEquals(resultAfter(foreign, revoked, revoked), fail(final));
  assertEquals(resultAfter(revoked, REFUSED, revoked), fail(final));
  assertEquals(resultAfter(REFUSED, revoked, REFUSED), fail({ ...final, elsewhere: true }));
  const other = { code: "wrong_cluster", message: "wrong_cluster" } as const;
  assertEquals(resultAfter(foreign, foreign, REFUSED), fail({ ...other, elsewhere: true }));
  assertEquals(resultAfter(foreign, foreign, foreign), fail(other));
  const stopping = fail({ code: "unavailable", message: "r2 stops", elsewhere: true } as const);
  assertEquals(resultAfter(revoked, { kind: "answered", result: stopping }, REFUSED), stopping);
});

Deno.test("a token that is revoked during a request is not tried on a replica that may lag behind", () => {
  const revoked = fail({ code: "unauthorized", message: "revoked" } as const);
  assertEquals(resultAfter({ kind: "answered", result: revoked }), revoked);
});

Deno.test("A request waits beyond its time limit while long answers keep arriving, up to the limit of its call", () => {
  for (const [flowsUntilMs, endsAtMs] of [[-Infinity, 1000], [4000, 6000], [Infinity, 9000]]) {
    let [nowMs, isOver] = [0, false];
    const link = { attempt(): void {}, flowedMs: () => Math.min(nowMs, flowsUntilMs!) };
    const client = new Client({ replicas: ["r1"], timeoutMs: 1000, link });
    const limit = { leftMs: (atMs: number) => 9000 - atMs, isElastic: false };
    client.begin(0, { op: "get", key: 1 }, () => isOver = true, { limit });
    while (!isOver) client.onTick(nowMs += 100);
    assertEquals(nowMs, endsAtMs);
  }
});
