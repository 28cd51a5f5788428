/** A transport with a scripted replica, and a client for raw lines, for tests with real sockets. @module */
import { assert } from "@std/assert";
import { ok, type Result } from "../../src/base/failure.ts";
import { Warnings } from "../../src/base/warnings.ts";
import { type ClusterConfig, parseClusterConfig } from "../../src/config/cluster.ts";
import type { Failure } from "../../src/protocol/failure.ts";
import type { Reply } from "../../src/protocol/reply.ts";
import type { Request } from "../../src/protocol/request.ts";
import { isAnswer, type Message } from "../../src/messages/envelope.ts";
import type { LineFaults } from "../../src/transport/connection/obstruction.ts";
import type { Repeat } from "../../src/transport/repeat.ts";
import { TcpTransport } from "../../src/transport/tcp_transport.ts";

/** Changes to the default test cluster. */
export interface ConfigOptions {
  /** By replica id; 0 lets the system choose. */
  readonly ports: Readonly<Record<string, number>>;
  readonly secret?: string;
  readonly cluster?: string;
  readonly keys?: "byte" | "text";
  readonly settings?: Readonly<Record<string, number>>;
}

/** A configuration of replicas on this machine with the byte keyspace `main`. */
export function configOf(
  { ports, secret, cluster = "lab", keys = "byte", settings = {} }: ConfigOptions,
): ClusterConfig {
  const replica = Object.keys(ports).map((id, index) => ({ id, address: `127.0.0.1:${index + 1}` }));
  const parsed = parseClusterConfig({
    cluster,
    replica,
    keyspace: { main: { keys } },
    settings: { redial_cap_ms: 50, ...settings },
    ...(secret === undefined ? {} : { secret }),
  });
  assert(parsed.ok, JSON.stringify(parsed));
  const members = parsed.value.members.map((member) => ({ ...member, port: ports[member.id]! }));
  return { ...parsed.value, members };
}

/**
 * Ports on 127.0.0.1 on which nothing listens, by id.
 *
 * The ports are below 30000. Why: the system assigns higher ports to connections and to servers that ask for
 * any port, so a concurrent test could get a port that was free a moment ago.
 */
export function freePorts<Id extends string>(...ids: Id[]): Record<Id, number> {
  const listeners = ids.map(listenLow);
  const entries = listeners.map((listener, index) => [ids[index], listener.addr.port]);
  for (const listener of listeners) listener.close();
  return Object.fromEntries(entries);
}

function listenLow(): Deno.TcpListener {
  for (;;) {
    const [number] = crypto.getRandomValues(new Uint16Array(1));
    try {
      return Deno.listen({ hostname: "127.0.0.1", port: 10_000 + number! % 20_000 });
    } catch (error) {
      if (!(error instanceof Deno.errors.AddrInUse)) throw error;
    }
  }
}

/** A value reply for tests. */
export function valueReply(value: string): Result<Reply, Failure> {
  return ok({
    kind: "value",
    value,
    receipt: {
      coordinator: "r1",
      keyspace: "main",
      level: "ONE",
      required: 1,
      copies: 1,
      acked: ["r1"],
      owed: [],
      repaired: [],
    },
  });
}

/** A transport whose replica answers a get with its key, and records all events. */
export class FakeReplica implements AsyncDisposable {
  readonly transport: TcpTransport;
  readonly links: string[] = [];
  readonly warnings = new Warnings(() => this.#changed());
  /** Reasons of peers that accept another process with this id. */
  readonly rejections: string[] = [];
  readonly logged: string[] = [];
  readonly messages: { readonly from: string; readonly message: Message }[] = [];
  readonly requests: { readonly id: number; readonly request: Request }[] = [];
  /** If false, requests wait for `answer`. */
  isAnswering = true;
  #watchers: (() => void)[] = [];

  constructor(
    config: ClusterConfig,
    selfId: string,
    { epoch = "9f3a", ...limits }: {
      readonly epoch?: string;
      readonly connectionsMax?: number;
      readonly socketsMax?: number;
      readonly heldBytesMax?: number;
      readonly faults?: LineFaults;
      readonly repeat?: Repeat;
    } = {},
  ) {
    this.transport = TcpTransport.start({
      ...limits,
      config,
      selfId,
      epoch,
      warnings: this.warnings,
      onRejected: (reason) => {
        this.rejections.push(reason);
        this.#changed();
      },
      log: {
        write: (_level, text, fields) => {
          this.logged.push(`${text} ${JSON.stringify(fields ?? {})}`);
          this.#changed();
        },
      },
      onMessages: (from, messages) => {
        for (const message of messages) {
          this.messages.push({ from, message });
          if (isAnswer(message) || !("round" in message)) continue;
          this.transport.send({ to: [from], message: { type: "written", round: message.round } });
        }
        this.transport.flush();
        this.#changed();
      },
      onLink: (peer, state) => {
        this.links.push(`${peer} ${state}`);
        this.#changed();
      },
      onRequest: (id, request) => {
        this.requests.push({ id, request });
        if (this.isAnswering) this.answer(id);
        this.#changed();
      },
      halt: (cause) => {
        throw cause;
      },
    });
  }

  /** Answers one request with its key as the value. */
  answer(id: number): void {
    const { request } = this.requests.find((entry) => entry.id === id)!;
    this.transport.reply(id, valueReply("key" in request ? String(request.key) : "none"));
    queueMicrotask(() => this.transport.flush());
  }

  /** Resolves when `condition` holds. Checks it after each event of this replica. */
  async until(condition: () => boolean): Promise<void> {
    while (!condition()) await new Promise<void>((resolve) => this.#watchers.push(resolve));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.transport.stop({ drainMs: 0 });
    // Let a pending turn of the scheduler run. A stop leaves its timer, because the HTTP server shares the scheduler.
    await new Promise((resolve) => setTimeout(resolve));
  }

  #changed(): void {
    const watchers = this.#watchers;
    this.#watchers = [];
    for (const resolve of watchers) resolve();
  }
}

/** A connection that sends and reads raw lines. */
export class RawClient implements Disposable {
  readonly conn: Deno.TcpConn;
  readonly #lines: string[] = [];
  #rest = "";

  private constructor(conn: Deno.TcpConn) {
    this.conn = conn;
  }

  static async open(port: number, hostname = "127.0.0.1"): Promise<RawClient> {
    return new RawClient(await Deno.connect({ hostname, port }));
  }

  async send(text: string): Promise<void> {
    let bytes: Uint8Array = new TextEncoder().encode(text);
    while (bytes.length > 0) bytes = bytes.subarray(await this.conn.write(bytes));
  }

  /** The next line as JSON; undefined at the end of input. */
  // deno-lint-ignore no-explicit-any -- Why: lines have many types.
  async line(): Promise<any> {
    const buffer = new Uint8Array(64 * 1024);
    while (this.#lines.length === 0) {
      const count = await this.conn.read(buffer);
      if (count === null) return undefined;
      const parts = (this.#rest + new TextDecoder().decode(buffer.subarray(0, count))).split("\n");
      this.#rest = parts.pop()!;
      this.#lines.push(...parts);
    }
    return JSON.parse(this.#lines.shift()!);
  }

  [Symbol.dispose](): void {
    try {
      this.conn.close();
    } catch {
      // The server closed it first, as some tests want.
    }
  }
}
