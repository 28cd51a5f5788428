/** A replica whose answers a test chooses. It speaks the wire protocol, but stores nothing. @module */
import { REPLICA_PROTOCOL_VERSION } from "../../../src/protocol/protocol_version.ts";
import { type ErrorCode, ERRORS } from "../../../src/protocol/error_codes.ts";

/** A request as it was received. */
export type Received = Readonly<Record<string, unknown>> & { readonly id: number; readonly op: string };

/** The fields of an answer; `close` cuts the connection, and `silence` sends nothing. */
export type Answer = Readonly<Record<string, unknown>> | "close" | "silence";

/** The fields of a receipt that every test can use. */
export const RECEIPT = {
  ok: true,
  coordinator: "r1",
  keyspace: "items",
  level: "ONE",
  required: 1,
  copies: 3,
  acked: ["r1"],
  owed: [],
  repaired: [],
  version: { stamp: 3584000000000000, origin: "r1.9f3a07c2", wall_ms: 1750000000000 },
} as const;

/** The fields of an error. */
export function errorOf(error: ErrorCode): Answer {
  return { ok: false, error, message: `${error} of the test`, definite: ERRORS[error].definite };
}

const STATUS = {
  epoch: "ab",
  version: "0.1.0",
  ready: true,
  recovering: false,
  disk_full: false,
  uptime_ms: 1,
};
const PEER = { alive: true, recovering: false, hints: 0, hint_bytes: 0 };

/** Listens on a loopback port. `status` and `register` have their own answers. */
export class ScriptedReplica implements AsyncDisposable {
  /** All requests except `status` and `register`, in the order of arrival. */
  readonly received: Received[] = [];
  /** The names under which clients have registered. */
  readonly registered: unknown[] = [];
  /** The limit that new connections are told. */
  lineBytesMax = 70_000;
  /** The addresses that `status` reports, by id. */
  peers: Readonly<Record<string, string>> = {};
  statusCount = 0;
  /** The connections that were accepted so far. */
  connectionCount = 0;
  /** The identity in the hello and the status. */
  identity: string | undefined;
  /** Whether new connections are told that they need a secret. */
  needsSecret = false;
  /** The version of the peer protocol in the hello, by which a client knows the release. */
  version: number | undefined = REPLICA_PROTOCOL_VERSION;
  /** Whether the next request ends its connection unread, as after a load balancer has forgotten it. */
  dropsNext = false;
  /** Whether new connections end before the hello, as at a load balancer without a healthy replica. */
  dropsNew = false;
  /** How many registrations get no answer. */
  ignoredRegistrations = 0;
  readonly #name: { readonly id: string; readonly cluster: string };
  readonly #listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  readonly #answer: (request: Received) => Answer;
  readonly #isStrong: boolean;
  readonly #serving: Promise<void>;
  readonly #open = new Set<Deno.Conn>();

  constructor(
    answer: (request: Received) => Answer,
    { isStrong = false, id = "r1", cluster = "lab" } = {},
  ) {
    this.#name = { id, cluster };
    this.#answer = answer;
    this.#isStrong = isStrong;
    this.#serving = this.#accept();
  }

  /** The address, as `connect` takes it. */
  get address(): string {
    return `127.0.0.1:${this.#listener.addr.port}`;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#listener.close();
    // End only the output. Each `#serve` closes its socket once the client has closed too.
    await Promise.all([...this.#open].map((socket) => socket.closeWrite().catch(() => {})));
    await this.#serving;
  }

  async #accept(): Promise<void> {
    const connections: Promise<void>[] = [];
    for await (const socket of this.#listener) this.connectionCount = connections.push(this.#serve(socket));
    await Promise.all(connections);
  }

  async #serve(socket: Deno.Conn): Promise<void> {
    this.#open.add(socket);
    const send = (fields: unknown): Promise<number> =>
      socket.write(new TextEncoder().encode(`${JSON.stringify(fields)}\n`));
    try {
      if (this.dropsNew) return;
      await send({
        hello: {
          ...{ protocol: 1, ...this.#name, epoch: "ab", nonce: "0".repeat(32), auth: this.needsSecret },
          identity: this.identity,
          replicas: this.version,
          line_bytes_max: this.lineBytesMax,
        },
      });
      let rest = "";
      const decoder = new TextDecoder();
      for await (const bytes of socket.readable) {
        const lines = (rest + decoder.decode(bytes, { stream: true })).split("\n");
        rest = lines.pop()!;
        for (const request of lines.flatMap((line): Received | Received[] => JSON.parse(line))) {
          const answer = this.#answerTo(request);
          if (answer === "close") return;
          if (answer !== "silence") await send({ id: request.id, ...answer });
        }
      }
    } catch {
      // The other side, or the end of the test, has closed the connection.
    } finally {
      this.#open.delete(socket);
      try {
        socket.close();
      } catch {
        // It is already closed.
      }
    }
  }

  #answerTo(request: Received): Answer {
    if (this.dropsNext) {
      this.dropsNext = false;
      return "close";
    }
    if (request.op === "status") {
      this.statusCount++;
      const peers = Object.entries(this.peers).map(([id, address]) => ({ ...PEER, id, address }));
      return { ok: true, status: { ...STATUS, ...this.#name, identity: this.identity, peers, counters: {} } };
    }
    if (request.op === "register") {
      if (this.registered.push(request.client) <= this.ignoredRegistrations) return "silence";
      return this.#isStrong ? { ok: true, registered: request.client } : errorOf("malformed_request");
    }
    this.received.push(request);
    return this.#answer(request);
  }
}
