/** Tests of `src/transport/connection/request_queue.ts` with manual turns. @module */
import { assertEquals } from "@std/assert";
import { CONNECTION_REQUESTS_MAX, WATCHES_MAX } from "../../../src/protocol/limits.ts";
import type { Request } from "../../../src/protocol/request.ts";
import { AnswerTurns } from "../../../src/transport/connection/answer_turns.ts";
import { RequestQueue } from "../../../src/transport/connection/request_queue.ts";

Deno.test("Watches that wait for changes do not delay the first requests of other clients", () => {
  const started: string[] = [];
  const turns = new AnswerTurns(() => {});
  const ask = (request: Request): void => {
    const queue = new RequestQueue({
      turns,
      untakenChars: () => 0,
      start: (parsed) => void started.push(parsed.isRequest ? parsed.request.op : "malformed"),
      onEmpty: () => {},
    });
    queue.push([{ isRequest: true, id: 1, request }], 40);
  };
  for (let i = 0; i < 5; i++) ask({ op: "watch", after: "1.00000000000000aa" });
  ask({ op: "get", key: 7 });
  assertEquals(started, ["watch", "watch", "watch", "watch", "watch", "get"]);
});

Deno.test("Watches that wait do not use up the room for answers after a large one", () => {
  const started: string[] = [];
  const wakes: (() => void)[] = [];
  const queue = new RequestQueue({
    turns: new AnswerTurns((wake) => void wakes.push(wake)),
    untakenChars: () => 0,
    start: (parsed) => void started.push(parsed.isRequest ? parsed.request.op : "malformed"),
    onEmpty: () => {},
  });
  const ask = (request: Request): void => {
    queue.push([{ isRequest: true, id: 1, request }], 40);
    while (wakes.length > 0) wakes.shift()!();
  };
  ask({ op: "get", key: 7 });
  queue.onAnswer(600_000, undefined, { isWatch: false, weight: 1 });
  for (let i = 0; i < 3; i++) ask({ op: "watch", after: "1.00000000000000aa" });
  ask({ op: "put", key: 7, value: "x" });
  assertEquals(started, ["get", "watch", "watch", "watch", "put"]);
});

Deno.test("Requests start on a connection with thousands of watches", () => {
  const started: string[] = [];
  const queue = new RequestQueue({
    turns: new AnswerTurns((wake) => wake()),
    untakenChars: () => 0,
    start: (parsed) => void started.push(parsed.isRequest ? parsed.request.op : "malformed"),
    onEmpty: () => {},
  });
  const watch: Request = { op: "watch", after: "1.00000000000000aa" };
  for (let i = 0; i < 2000; i++) queue.push([{ isRequest: true, id: i, request: watch }], 40);
  queue.push([{ isRequest: true, id: 2000, request: { op: "put", key: 7, value: "x" } }], 40);
  assertEquals([started.length, started.at(-1)], [2001, "put"]);
});

Deno.test("Each entry of put_many counts towards the limit of requests on a connection", () => {
  let startedCount = 0;
  const queue = new RequestQueue({
    turns: new AnswerTurns((wake) => wake()),
    untakenChars: () => 0,
    start: () => void startedCount++,
    onEmpty: () => {},
  });
  const request: Request = { op: "put_many", entries: Array(64).fill(["a", "1"]) };
  for (let id = 0; id < 100; id++) queue.push([{ isRequest: true, id, request }], 700);
  queue.onAnswer(1300, undefined, { isWatch: false, weight: 64 });
  queue.advance();
  assertEquals(startedCount, 1 + CONNECTION_REQUESTS_MAX / 64);
});

Deno.test("Watches that take all places of a replica do not block their connection", () => {
  const queue = new RequestQueue({
    turns: new AnswerTurns((wake) => wakes.push(wake)),
    untakenChars: () => 0,
    start: () => {},
    onEmpty: () => {},
  });
  const wakes: (() => void)[] = [];
  for (let id = 0; id < WATCHES_MAX; id++) queue.push([{ isRequest: true, id, request: { op: "watch" } }], 1);
  while (queue.isWaiting && wakes.length > 0) wakes.shift()!();
  assertEquals([queue.inFlightCount, queue.isFull], [WATCHES_MAX, false]);
});
