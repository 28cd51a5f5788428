/** Tests of the load generator in `scripts/bench/`, with a simple Redis server. @module */
import { assert, assertEquals, assertRejects } from "@std/assert";
import type { LoadCommand } from "../../scripts/bench/load_command.ts";
import { LoadProcesses } from "../../scripts/bench/load_process.ts";
import { unless, WHY_NOT_LINUX } from "../harness/abilities.ts";

/** A RESP server that stores only the names of keys. It sends each answer in two parts. */
class PiecewiseStore implements Disposable {
  readonly keys = new Map<string, number>();
  readonly port: number;
  answerToWait = ":1\r\n";
  dropAfter = Infinity;
  connectionCount = 0;
  readonly #listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  readonly #open = new Set<Deno.TcpConn>();

  constructor() {
    this.port = this.#listener.addr.port;
    void this.#accept();
  }

  [Symbol.dispose](): void {
    this.#listener.close();
    for (const connection of this.#open) this.#close(connection);
  }

  async #accept(): Promise<void> {
    for await (const connection of this.#listener) {
      this.connectionCount++;
      this.#open.add(connection);
      this.#serve(connection).catch((cause) => {
        // At the end of a run, a load process closes its connections, even if answers are in flight.
        const isOver = cause instanceof Deno.errors.ConnectionReset ||
          cause instanceof Deno.errors.BrokenPipe;
        if (!isOver && this.#open.has(connection)) throw cause;
      }).finally(() => this.#close(connection));
    }
  }

  #close(connection: Deno.TcpConn): void {
    if (this.#open.delete(connection)) connection.close();
  }

  async #serve(connection: Deno.TcpConn): Promise<void> {
    connection.setNoDelay();
    let text = "";
    const bytes = new Uint8Array(4096);
    for (let count = await connection.read(bytes); count !== null; count = await connection.read(bytes)) {
      text += new TextDecoder().decode(bytes.subarray(0, count));
      // A command is complete when it has as many parts as its first line says.
      for (let words = takeCommand(text); words !== undefined; words = takeCommand(text)) {
        text = words.rest;
        const [name, key] = words.parts as [string, string];
        if (name !== "WAIT") this.keys.set(key, (this.keys.get(key) ?? 0) + 1);
        if (--this.dropAfter < 0) return;
        const answer = { SET: "+OK\r\n", WAIT: this.answerToWait, GET: "$5\r\nhello\r\n" }[name]!;
        for (const half of [answer.slice(0, 2), answer.slice(2)]) {
          await connection.write(new TextEncoder().encode(half));
        }
      }
    }
  }
}

function takeCommand(text: string): { parts: string[]; rest: string } | undefined {
  const lines = text.split("\r\n");
  const lineCount = 1 + 2 * Number(lines[0]!.slice(1));
  if (text === "" || lines.length <= lineCount) return undefined;
  const parts = lines.slice(1, lineCount).filter((_, index) => index % 2 === 1);
  return { parts, rest: lines.slice(lineCount).join("\r\n") };
}

function commandOf(store: PiecewiseStore, changes: Partial<LoadCommand>): LoadCommand {
  return {
    store: "redis",
    op: "put",
    level: "TWO",
    keyCount: 20,
    valueBytes: 100,
    clientCount: 4,
    connectionCount: 4,
    places: [{ host: "127.0.0.1", port: store.port }],
    durationMs: 300,
    operationCount: 200,
    ...changes,
  };
}

Deno.test({
  ...unless(
    WHY_NOT_LINUX,
    "Each process makes the given number of operations, with the keys in turn",
  ),
  async fn(): Promise<void> {
    using store = new PiecewiseStore();
    await using load = new LoadProcesses(2);
    const { errorCount, perSecond, latency } = await load.run(
      commandOf(store, { operationCount: 100 }),
    );
    assertEquals([errorCount, latency.count], [0, 200]);
    assert(perSecond > 0 && latency.quantileUs(1) > 0);
    assertEquals([...new Set(store.keys.values())], [10]);
    assertEquals(store.keys.size, 20);
  },
});

Deno.test({
  ...unless(WHY_NOT_LINUX, "Processes share the connections, and some have none if there are too few"),
  async fn(): Promise<void> {
    using store = new PiecewiseStore();
    await using load = new LoadProcesses(2);
    for (const [count, connectionCount] of [[3, 3], [1, 4]] as const) {
      const command = commandOf(store, { clientCount: count, connectionCount: count, operationCount: 10 });
      const { latency } = await load.run(command);
      assertEquals([latency.count, store.connectionCount], [10 * Math.min(count, 2), connectionCount]);
    }
  },
});

Deno.test({
  ...unless(WHY_NOT_LINUX, "A run with a time limit mixes gets and puts, and uses random keys"),
  async fn(): Promise<void> {
    using store = new PiecewiseStore();
    await using load = new LoadProcesses(1);
    const outcome = await load.run(
      commandOf(store, { op: "mix", operationCount: undefined }),
    );
    assertEquals(outcome.errorCount, 0);
    assert(outcome.latency.count > 0);
    assert(store.keys.size > 1, `${store.keys.size} keys`);
  },
});

Deno.test({
  ...unless(
    WHY_NOT_LINUX,
    "Refused operations count as errors, and a lost connection ends the run",
  ),
  async fn(): Promise<void> {
    using store = new PiecewiseStore();
    await using load = new LoadProcesses(1);
    store.answerToWait = ":0\r\n";
    const refused = await load.run(commandOf(store, {}));
    assertEquals([refused.latency.count, refused.errorCount], [0, 200]);
    assertEquals(refused.firstError, "Redis answered +OK :0");
    store.answerToWait = ":1\r\n";
    store.dropAfter = 50;
    await assertRejects(() => load.run(commandOf(store, {})), Error, "has ended; see its error above");
  },
});
