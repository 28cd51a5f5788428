/** Tests of `src/client/watch.ts` with a scripted replica. @module */
import { assert, assertEquals } from "@std/assert";
import { fail, ok, type Result } from "../../src/base/failure.ts";
import { type WatchBatch, watchKeys, type WatchOptions } from "../../src/client/watch.ts";
import type { Failure } from "../../src/protocol/failure.ts";
import type { Change, Page, PageEntry, Reply } from "../../src/protocol/reply.ts";
import type { Request } from "../../src/protocol/request.ts";
import { heapBytes, ownText } from "../harness/heap.ts";

type Answer = Result<Reply, Failure>;

const VERSION = { stamp: 1, origin: "r1.e1", wall_ms: 0 };

function changes(next: string, ...found: readonly string[]): Answer {
  const list = found.map((key): Change => ({ key, value: "v", version: VERSION }));
  return ok({ kind: "changes", changes: { replica: "r1", keyspace: "main", changes: list, next } });
}

/** The same answer from a replica that has lost the leader. */
function stale(answer: Answer): Answer {
  assert(answer.ok && answer.value.kind === "changes");
  return ok({ kind: "changes", changes: { ...answer.value.changes, maybe_stale: true } });
}

function page(keys: readonly (string | number)[], last?: string): Answer {
  const entries = keys.map((key): PageEntry => ({ key, value: "v", version: VERSION }));
  const about = { coordinator: "r1", keyspace: "main", level: "ONE", required: 1, copies: 1 } as const;
  const rest: Partial<Page> = last === undefined ? {} : { last };
  return ok({ kind: "page", page: { ...about, entries, more: last !== undefined, ...rest } });
}

/** The same page from a strong keyspace, which reflects the log up to `index`. */
function at(index: number, answer: Answer): Answer {
  assert(answer.ok && answer.value.kind === "page");
  return ok({ kind: "page", page: { ...answer.value.page, index } });
}

/** A valid cursor. The texts of requests and batches show it as `c` and its revision. */
function c(revision: number): string {
  return `${revision}.00000000000000aa`;
}

function abridged(text: string): string {
  return text.replace(/(\d+)\.0{14}aa/, "c$1");
}

function failed(code: Failure["code"]): Answer {
  return fail({ code, message: code });
}

/** Runs a watch against these answers, and returns its requests, its batches and its end. */
async function run(options: WatchOptions, answers: readonly Answer[]): Promise<{
  readonly asked: readonly string[];
  readonly batches: readonly string[];
  readonly end: Failure | undefined;
}> {
  const left = [...answers];
  const asked: string[] = [];
  const end = new AbortController();
  const ports = {
    ask: (request: Request): Promise<Answer> => {
      const answer = left.shift();
      if (answer === undefined) {
        end.abort();
        return new Promise(() => {});
      }
      asked.push(abridged(textOf(request)));
      return Promise.resolve(answer);
    },
    pause: (ms: number) => {
      asked.push(`pause ${ms}`);
      return Promise.resolve();
    },
    turnAway: () => void asked.push("turn away"),
    onStale: () => void asked.push("stale"),
  };
  const batches: string[] = [];
  const watch = watchKeys(ports, { ...options, signal: end.signal });
  for (;;) {
    const { done, value } = await watch.next();
    if (done) return { asked, batches, end: value };
    batches.push(abridged(batchText(value)));
  }
}

function textOf(request: Request): string {
  const { op, ...fields } = request;
  return `${op} ${JSON.stringify(fields)}`;
}

function batchText({ changes, next, isReset, isStale }: WatchBatch): string {
  const keys = changes.map(({ key }) => key).join(",");
  return `${isReset ? "reset " : ""}${keys} > ${next}${isStale ? " stale" : ""}`;
}

Deno.test("A watch begins at the current cursor, and continues after each answer", async () => {
  const { asked, batches, end } = await run({ prefix: "u" }, [
    changes("c1"),
    changes("c2", "u1", "u2"),
    changes("c3"),
  ]);
  assertEquals(asked, [
    'watch {"prefix":"u"}',
    'watch {"prefix":"u","after":"c1"}',
    'watch {"prefix":"u","after":"c2"}',
  ]);
  assertEquals(batches, [" > c1", "u1,u2 > c2", " > c3"]);
  assertEquals(end, undefined);
});

Deno.test("If changes were missed, a watch takes a new cursor, reads the state, and continues from the cursor", async () => {
  const { asked, batches } = await run({ prefix: "u", after: "old" }, [
    failed("compacted"),
    changes(c(5)),
    at(5, page(["u1"], "u1")),
    at(5, page(["u2"])),
    changes(c(6), "u2"),
  ]);
  assertEquals(asked, [
    'watch {"prefix":"u","after":"old"}',
    'watch {"prefix":"u"}',
    'scan {"prefix":"u","level":"ONE","watch":"c5"}',
    'scan {"prefix":"u","after":"u1","level":"ONE","watch":"c5"}',
    'watch {"prefix":"u","after":"c5"}',
  ]);
  // A watch that continues in the middle of the state needs all of it again.
  assertEquals(batches, ["reset u1 > 0", "u2 > c5", "u2 > c6"]);
});

Deno.test("If the cursor is lost while the state is read, the state is read again from the beginning", async () => {
  const begin = [failed("compacted"), changes(c(5)), at(5, page(["a"], "a"))];
  for (const loss of [[failed("compacted")], [at(6, page(["b"])), failed("compacted")]]) {
    const { asked, batches } = await run({ after: "0" }, [
      ...begin,
      ...loss,
      changes(c(9)),
      at(9, page(["a", "b"])),
    ]);
    assertEquals(asked.at(-1), 'scan {"level":"ONE","watch":"c9"}');
    assertEquals(batches, ["reset a > 0", "reset a,b > c9"]);
  }
});

Deno.test("While the state is read, the cursor follows the pages, and only reported keys have changes", async () => {
  const { asked, batches } = await run({ after: "0" }, [
    failed("compacted"),
    changes(c(1)),
    at(2, page(["b"], "b")),
    changes(c(3), "b", "z", "a"),
    at(5, page(["z"])),
    changes(c(4), "b"),
    changes(c(5), "z"),
    changes(c(6), "z"),
  ]);
  assertEquals(asked.slice(2), [
    'scan {"level":"ONE","watch":"c1"}',
    'watch {"after":"c1","wait_ms":0}',
    'scan {"after":"b","level":"ONE","watch":"c3"}',
    'watch {"after":"c3","wait_ms":0}',
    'watch {"after":"c4","wait_ms":0}',
    'watch {"after":"c5"}',
  ]);
  assertEquals(batches, ["reset a,b > 0", "b > 0", "z > c5", "z > c6"]);
});

Deno.test("A page without an index is read again if the cursor after it comes from another replica", async () => {
  const other = ok(
    { kind: "changes", changes: { replica: "r2", keyspace: "main", changes: [], next: c(1) } } as const,
  );
  const begin = [failed("compacted"), changes(c(1)), page(["a"]), other];
  const { batches } = await run({ after: "0" }, [...begin, page(["b"]), changes(c(2)), changes(c(2), "b")]);
  assertEquals(batches, ["reset b > c2"]);
});

Deno.test("The state is read again if the cursor after a page has another history", async () => {
  const foreign = changes("900.00000000000000bb");
  const { batches } = await run({ after: "0" }, [
    ...[failed("compacted"), changes(c(1)), page(["a"]), foreign],
    ...[changes(c(2)), page(["b"]), changes(c(2))],
  ]);
  assertEquals(batches, ["reset b > c2"]);
});

Deno.test("A watch waits for a replica that is behind the page, and reports that it is stale", async () => {
  const { asked, batches } = await run({ after: "0" }, [
    failed("compacted"),
    stale(changes(c(1))),
    at(1, page(["a"], "a")),
    at(2, page(["b"])),
    stale(changes(c(1))),
    changes(c(2), "b"),
  ]);
  assertEquals(asked.slice(-2), ["stale", 'watch {"after":"c1","wait_ms":100}']);
  assertEquals(batches, ["reset a > 0 stale", "b > c2"]);
});

Deno.test("A watch asks again after a failure, with longer pauses, and ends if the request is invalid", async () => {
  const { asked, batches, end } = await run({}, [
    failed("timeout"),
    failed("unavailable"),
    changes("c1"),
    failed("connection_lost"),
    failed("unknown_keyspace"),
  ]);
  const again = ["turn away", "pause 100"];
  assertEquals(asked, [
    ...["watch {}", ...again, "watch {}", "turn away", "pause 200", "watch {}"],
    ...['watch {"after":"c1"}', ...again, 'watch {"after":"c1"}'],
  ]);
  assertEquals([batches, end?.code], [[" > c1"], "unknown_keyspace"]);
});

Deno.test("The state of one key is read, also if a byte key was given as text", async () => {
  const begin = [failed("compacted"), changes("c1")];
  const text = await run({ key: "a", after: "0" }, [...begin, page(["ab"]), changes("c1")]);
  assertEquals(
    [text.asked[2], text.batches],
    ['scan {"prefix":"a","limit":1,"level":"ONE","watch":"c1"}', [
      "reset  > c1",
    ]],
  );
  const byte = await run({ key: "07", after: "0" }, [
    ...begin,
    failed("malformed_request"),
    page([7]),
    changes("c1"),
  ]);
  assertEquals(
    [byte.asked[3], byte.batches],
    ['scan {"after":6,"limit":1,"level":"ONE","watch":"c1"}', [
      "reset 7 > c1",
    ]],
  );
});

Deno.test("A watch does not keep the changes that it has reported", async () => {
  const end = new AbortController();
  const before = heapBytes();
  let count = 0;
  const ask = (): Promise<Answer> => Promise.resolve(changes(ownText(1_000_000)));
  const ports = { ask, pause: () => Promise.resolve() };
  for await (const _ of watchKeys(ports, { signal: end.signal })) if (++count === 50) break;
  assert(heapBytes() - before < 10_000_000);
  end.abort();
});

Deno.test("a watch outlasts a refusal that other replicas may not share, and ends at the cluster's", async () => {
  const ofOne = fail({ code: "unauthorized", message: "another secret", elsewhere: true } as const);
  const { batches, end } = await run({}, [ofOne, changes("1.a", "k"), failed("unauthorized")]);
  assertEquals([batches.length, end?.message], [1, "unauthorized"]);
});

Deno.test("A watch pauses only after an early answer without news, with which a replica makes room", async () => {
  const cursor = "1.00000000000000aa";
  const steps = [
    { name: "first cursor", ms: 0, answer: changes(cursor) },
    { name: "change", ms: 0, answer: changes(cursor, "k") },
    { name: "timeout", ms: 10_000, answer: changes(cursor) },
    { name: "displaced", ms: 1000, answer: changes(cursor) },
    { name: "stale", ms: 0, answer: stale(changes(`${cursor}~`)) },
    { name: "fresh", ms: 0, answer: changes(cursor) },
    { name: "end", ms: 0, answer: failed("unknown_keyspace") },
  ];
  const pausedAfter: string[] = [];
  let count = 0;
  await Array.fromAsync(
    watchKeys(
      {
        ask: () => Promise.resolve(steps[count++]!.answer),
        nowMs: () => steps.slice(0, count).reduce((sum, { ms }) => sum + ms, 0),
        pause: () => Promise.resolve(void pausedAfter.push(steps[count - 1]!.name)),
      },
      {},
    ),
  );
  assertEquals(pausedAfter, ["displaced"]);
});
