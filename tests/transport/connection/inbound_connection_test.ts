/**
 * Tests of `src/transport/connection/inbound_connection.ts` with an in-memory socket and a manual clock.
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import type { Failure } from "../../../src/protocol/failure.ts";
import { CONNECTION_REQUESTS_MAX, HELLO_BYTES_MAX } from "../../../src/protocol/limits.ts";
import { REPLICA_PROTOCOL_VERSION } from "../../../src/protocol/protocol_version.ts";
import type { Request } from "../../../src/protocol/request.ts";
import type { WireId } from "../../../src/transport/codec/request.ts";
import { AnswerTurns } from "../../../src/transport/connection/answer_turns.ts";
import {
  InboundConnection,
  type InboundContext,
} from "../../../src/transport/connection/inbound_connection.ts";
import { SharedMemory } from "../../../src/transport/connection/shared_memory.ts";
import type { Socket } from "../../../src/transport/connection/line_channel.ts";
import { digestOf } from "../../../src/config/digest.ts";
import { encodeHello } from "../../../src/transport/hello.ts";
import { hmacOf } from "../../../src/transport/secret_proof.ts";
import { configOf, valueReply } from "../fake_replica.ts";

/** An in-memory socket that accepts at most `takes` bytes for each write. */
class MemorySocket implements Socket {
  readonly written: number[] = [];
  isClosed = false;
  readonly #input: Uint8Array[];
  readonly #takes: number;
  #wakeReader: () => void = () => {};

  constructor(input: string, takes: number) {
    this.#input = input === "" ? [] : [new TextEncoder().encode(input)];
    this.#takes = takes;
  }

  async read(buffer: Uint8Array): Promise<number | null> {
    while (this.#input.length === 0) await new Promise<void>((resolve) => this.#wakeReader = resolve);
    const bytes = this.#input.shift()!;
    buffer.set(bytes);
    return bytes.length;
  }

  write(bytes: Uint8Array): Promise<number> {
    if (this.#takes === 0) return new Promise(() => {});
    for (const byte of bytes.subarray(0, this.#takes)) this.written.push(byte);
    return Promise.resolve(Math.min(bytes.length, this.#takes));
  }

  /** The result of the next read. */
  feed(input: string): void {
    this.#input.push(new TextEncoder().encode(input));
    this.#wakeReader();
  }

  closeWrite(): Promise<void> {
    return Promise.resolve();
  }

  close(): void {
    this.isClosed = true;
  }

  // deno-lint-ignore no-explicit-any -- Why: lines have many types.
  lines(): any[] {
    const text = new TextDecoder().decode(new Uint8Array(this.written));
    return text.split("\n").filter((line) => line !== "").map((line) => JSON.parse(line));
  }
}

/** Runs all pending microtasks. */
async function settled(): Promise<void> {
  for (let turn = 0; turn < 20; turn++) await Promise.resolve();
}

class Surroundings {
  nowMs = 0;
  heldBytes = 0;
  readonly turns = new AnswerTurns((wake) => void this.#wakes.push(wake));
  readonly #wakes: (() => void)[] = [];
  readonly requests: {
    readonly connection: InboundConnection;
    readonly id: WireId;
    readonly request: Request;
  }[] = [];

  /** Runs the next turn of the event loop. */
  async turn(): Promise<void> {
    await settled();
    for (const wake of this.#wakes.splice(0)) wake();
    await settled();
  }

  context(secret?: string): InboundContext {
    const config = configOf({ ports: { r1: 1, r2: 2 } });
    const self = {
      id: "r1",
      cluster: "lab",
      epoch: "ab",
      digest: digestOf(config),
      memberIds: new Set(["r1", "r2"]),
    };
    return {
      self: secret === undefined ? self : { ...self, hmac: hmacOf(secret) },
      lineBytesMax: 70_000,
      isDraining: false,
      requiresTls: false,
      admitToken: () => ({ ok: false, failure: { code: "unauthorized", message: "no tokens" } }),
      turns: this.turns,
      nowMs: () => this.nowMs,
      drawNonce: () => "0".repeat(32),
      admit: () => Promise.resolve(undefined),
      onPeer: () => {},
      onHeard: () => {},
      onMessages: () => {},
      onRequest: (connection, id, request) => this.requests.push({ connection, id, request }),
      onRefused: () => {},
      onSkipped: () => {},
      onHeld: (bytes) => {
        this.heldBytes += bytes;
      },
      sharedMemory: new SharedMemory((bytes) => this.heldBytes += bytes),
      halt: (cause) => {
        throw cause;
      },
    };
  }
}

Deno.test("A client that reads nothing for thirty seconds is disconnected, and not earlier", async () => {
  const around = new Surroundings();
  const socket = new MemorySocket("", 0);
  const connection = new InboundConnection(socket, around.context());
  const running = connection.run();
  connection.sweep(0);
  connection.sweep(29_999);
  assert(!socket.isClosed);
  connection.sweep(30_000);
  assert(socket.isClosed);
  await running;
});

Deno.test("A connection without a hello is closed after ten seconds if a secret is set, otherwise never", async () => {
  const around = new Surroundings();
  const guarded = new MemorySocket("", 1000);
  const connection = new InboundConnection(guarded, around.context("a secret of the lab"));
  const running = connection.run();
  connection.sweep(9_999);
  assert(!guarded.isClosed);
  connection.sweep(10_000);
  await settled();
  assert(guarded.isClosed);
  await running;
  const free = new MemorySocket("", 1000);
  const patient = new InboundConnection(free, around.context());
  const waiting = patient.run();
  await settled();
  patient.sweep(86_400_000);
  assert(!free.isClosed);
  patient.close("the test ends");
  await waiting;
});

Deno.test("H23: a client that has not proved the secret cannot send a long line", async () => {
  const around = new Surroundings();
  const socket = new MemorySocket("", 100_000);
  const connection = new InboundConnection(socket, {
    ...around.context("a secret of the lab"),
    lineBytesMax: 8 * HELLO_BYTES_MAX,
  });
  for (let bytes = 0; bytes <= HELLO_BYTES_MAX; bytes += 2000) socket.feed("x".repeat(2000));
  const running = connection.run();
  while (socket.lines().length < 2) await settled();
  assertEquals(socket.lines()[1].error, "too_large");
  connection.close("the test ends");
  await running;
});

Deno.test("Replies arrive complete through a socket that accepts three bytes at a time", async () => {
  const around = new Surroundings();
  const socket = new MemorySocket('{"id":1,"op":"get","key":1}\n{"id":2,"op":"get","key":2}\n', 3);
  const connection = new InboundConnection(socket, around.context());
  const running = connection.run();
  while (around.requests.length < 2) await Promise.resolve();
  for (const { id } of around.requests) connection.reply(id, valueReply("é😀".repeat(50)));
  connection.flush();
  while (socket.written.filter((byte) => byte === 10).length < 3) await Promise.resolve();
  const [hello, ...answers] = socket.lines();
  assertEquals(hello.hello.id, "r1");
  assertEquals(answers.map(({ id, value }) => [id, value]), [[1, "é😀".repeat(50)], [2, "é😀".repeat(50)]]);
  connection.close("the test ends");
  await running;
});

Deno.test("A reply longer than the write buffer arrives complete", async () => {
  // With different offsets, so that a surrogate pair crosses the end of the buffer.
  for (const offset of [0, 1]) {
    const value = "x".repeat(offset) + "😀".repeat(60_000);
    const around = new Surroundings();
    const socket = new MemorySocket('{"id":1,"op":"get","key":1}\n', 1_000_000);
    const connection = new InboundConnection(socket, around.context());
    const running = connection.run();
    while (around.requests.length < 1) await Promise.resolve();
    connection.reply(1, valueReply(value));
    connection.flush();
    await settled();
    assert(socket.lines()[1].value === value);
    connection.close("the test ends");
    await running;
  }
});

Deno.test("Beyond the limit a client is refused with a reason, at once or after a second", async () => {
  const failure: Failure = { code: "overloaded", message: "full" };
  const clientHello = `{"hello":{"protocol":1,"role":"client","nonce":"${"1".repeat(32)}"}}\n`;
  for (const input of ['{"id":1,"op":"get","key":1}\n', clientHello, "GET / HTTP/1.1\n", ""]) {
    const around = new Surroundings();
    const socket = new MemorySocket(input, 1000);
    const connection = new InboundConnection(socket, around.context());
    const running = connection.runForPeer(failure);
    await settled();
    if (input === "" || input === clientHello) {
      connection.sweep(999);
      assert(!socket.isClosed);
      connection.sweep(1000);
    }
    while (socket.lines().at(-1).error === undefined) await settled();
    const [hello, answer] = socket.lines().filter(({ welcome }) => welcome === undefined);
    assertEquals(
      [hello.hello.protocol, answer.id, answer.error, answer.message],
      [1, null, "overloaded", "full"],
    );
    assertEquals(around.requests, []);
    // The timeout of the other side starts only now that the line is written.
    await settled();
    around.nowMs = 3000;
    connection.sweep(3000);
    await settled();
    assert(socket.isClosed);
    await running;
  }
});

Deno.test("A connection with an incomplete line is closed after thirty seconds without progress", async () => {
  const around = new Surroundings();
  const socket = new MemorySocket('{"id":1,', 1000);
  const connection = new InboundConnection(socket, around.context());
  const running = connection.run();
  await settled();
  connection.sweep(0);
  assert(around.heldBytes > 0);
  connection.sweep(29_999);
  socket.feed('"op":');
  await settled();
  connection.sweep(59_000);
  assert(!socket.isClosed);
  connection.sweep(89_000);
  assert(socket.isClosed);
  assertEquals(around.heldBytes, 0);
  await running;
});

Deno.test("While a long line arrives, the peer gets empty lines as a sign of life", async () => {
  const around = new Surroundings();
  const config = configOf({ ports: { r1: 1, r2: 2 } });
  const socket = new MemorySocket("", 100_000);
  const connection = new InboundConnection(socket, around.context());
  const running = connection.run();
  const hello = { role: "peer" as const, cluster: "lab", id: "r2", epoch: "ab", nonce: "1".repeat(32) };
  const replicas = REPLICA_PROTOCOL_VERSION;
  socket.feed(`${encodeHello({ ...hello, replicas, digest: digestOf(config) })}\n`);
  while (connection.peerId === "") await settled();
  await settled();
  connection.sweep(0);
  for (let piece = 1; piece <= 3; piece++) {
    socket.feed('[{"type":');
    await settled();
    connection.sweep(200 * piece);
    await settled();
    assertEquals(socket.written.at(-1), 10);
    connection.sweep(200 * piece + 100);
    await settled();
  }
  const text = new TextDecoder().decode(new Uint8Array(socket.written));
  assert(text.endsWith("}\n\n\n\n"), text);
  // Other limits apply to peers.
  assertEquals(around.heldBytes, 0);
  connection.close("the test ends");
  await running;
});

Deno.test("Memory held for a client is reported as it changes, and is 0 in the end", async () => {
  const around = new Surroundings();
  const socket = new MemorySocket('{"id":1,"op":"get","key":1}\n{"id":2,', 0);
  const connection = new InboundConnection(socket, around.context());
  const running = connection.run();
  while (around.requests.length < 1) await settled();
  const beforeBytes = around.heldBytes;
  connection.reply(1, valueReply("v".repeat(100_000)));
  assert(around.heldBytes > beforeBytes + 100_000);
  assertEquals(connection.heldBytes, around.heldBytes);
  connection.evict({ code: "overloaded", message: "too much" });
  assert(socket.isClosed);
  assertEquals(around.heldBytes, 0);
  await running;
});

Deno.test("The failure to an evicted client is definite only if no request is in flight", async () => {
  const around = new Surroundings();
  const idle = new MemorySocket('{"id":1,"op":"put"', 1000);
  const busy = new MemorySocket('{"id":1,"op":"put","key":1,"value":"x"}\n{"id":2,"op":"put"', 1000);
  const connections = [idle, busy].map((socket) => new InboundConnection(socket, around.context()));
  const running = connections.map((connection) => connection.run());
  await settled();
  assertEquals(around.requests.length, 1);
  for (const connection of connections) connection.evict({ code: "overloaded", message: "too much kept" });
  await Promise.all(running);
  for (const [socket, definite] of [[idle, true], [busy, false]] as const) {
    assertEquals(socket.lines().at(-1), {
      id: null,
      ok: false,
      error: "overloaded",
      message: "too much kept",
      definite,
    });
  }
});

Deno.test("A line that waits for earlier requests counts as held memory", async () => {
  const batch = JSON.stringify(
    Array.from({ length: CONNECTION_REQUESTS_MAX }, (_, id) => ({ id, op: "status" })),
  );
  const waiting = JSON.stringify({ id: -1, op: "put", key: 1, value: "x".repeat(1500) });
  const heldBytes: number[] = [];
  for (const rest of ["", `${waiting}\n`]) {
    const around = new Surroundings();
    const socket = new MemorySocket("", 1_000_000);
    const connection = new InboundConnection(socket, around.context());
    const running = connection.run();
    for (let at = 0; at < batch.length; at += 1000) {
      socket.feed(batch.slice(at, at + 1000));
      await settled();
    }
    socket.feed(`\n${rest}`);
    await settled();
    // Requests that stay unanswered for long no longer block others.
    around.turns.sweep();
    connection.sweep(0);
    for (let turn = 0; turn < 10; turn++) {
      around.turns.sweep();
      await around.turn();
    }
    assertEquals(around.requests.length, CONNECTION_REQUESTS_MAX);
    heldBytes.push(around.heldBytes);
    connection.close("the test is over");
    await running;
    assertEquals(around.heldBytes, 0);
  }
  assertEquals(heldBytes[1]! - heldBytes[0]!, waiting.length);
});

Deno.test("For a client that does not read few requests start, whether they came in lines or in one batch", async () => {
  const gets = Array.from({ length: 500 }, (_, id) => JSON.stringify({ id, op: "get", key: 1 }));
  for (const input of [`${gets.join("\n")}\n`, `[${gets.join(",")}]\n`]) {
    const around = new Surroundings();
    const socket = new MemorySocket("", 0);
    let askedCount = 0;
    const connection: InboundConnection = new InboundConnection(socket, {
      ...around.context(),
      onRequest: (_, id, __, expected) => {
        askedCount++;
        around.turns.end(expected, connection.reply(id, valueReply("v".repeat(1_000_000))));
      },
    });
    const running = connection.run();
    for (let at = 0; at < input.length; at += 2000) socket.feed(input.slice(at, at + 2000));
    for (let turn = 0; turn < 100; turn++) await around.turn();
    assert(askedCount > 0 && askedCount <= 2, `${askedCount} answers were made`);
    connection.close("the test ends");
    await running;
    assertEquals(around.heldBytes, 0);
  }
});

Deno.test("Beyond the limit only status requests are answered", async () => {
  const around = new Surroundings();
  const socket = new MemorySocket('{"id":1,"op":"status"}\n', 1000);
  const connection = new InboundConnection(socket, around.context());
  const running = connection.runForPeer({ code: "overloaded", message: "full" });
  await settled();
  assertEquals(around.requests.map(({ request }) => request.op), ["status"]);
  connection.reply(1, valueReply("as told"));
  connection.flush();
  socket.feed('{"id":2,"op":"get","key":1}\n');
  while (socket.lines().length < 3) await settled();
  assertEquals(socket.lines().slice(1).map(({ id, error }) => [id, error]), [
    [1, undefined],
    [null, "overloaded"],
  ]);
  assertEquals(around.requests.length, 1);
  connection.close("the test ends");
  await running;
});
