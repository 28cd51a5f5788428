/** The HTTP API of a real replica in a test, without sockets and real time. @module */
import { assert } from "@std/assert";
import { TICK_MS } from "../../src/client/patience.ts";
import type { ClusterConfig } from "../../src/config/cluster.ts";
import { HttpApi } from "../../src/http/api.ts";
import type { HttpResponse } from "../../src/http/server/exchange.ts";
import type { LoadHelp } from "../../src/manual/command_help.ts";
import type { Failure } from "../../src/protocol/failure.ts";
import type { Reply } from "../../src/protocol/reply.ts";
import type { Request } from "../../src/protocol/request.ts";
import { fail, type Result } from "../../src/base/failure.ts";
import { ReplicaStage, type StageOptions } from "../harness/replica_stage.ts";
import { Histogram } from "../../src/base/histogram.ts";
import type { HostMetrics } from "../../src/http/routes/route.ts";

/** What a host would measure. A staged replica has none. */
export const HOST_METRICS: HostMetrics = {
  httpConnections: 1,
  httpRefused: 0,
  httpEvicted: 0,
  httpDisplaced: 0,
  httpInternalErrors: 0,
  httpHeldBytes: 0,
  wireConnections: 2,
  peerQueueBytes: {},
  syncTimesMs: new Histogram([1]),
};

/** The headers and the body of a request. */
export interface AskedOptions {
  readonly headers?: Readonly<Record<string, string>>;
  /** Text and bytes as they are; anything else as JSON, with its media type. */
  readonly body?: unknown;
}

/** A response with its body as JSON. */
export interface ReadAnswer {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  // deno-lint-ignore no-explicit-any -- Why: responses have many types.
  readonly json: any;
}

const STATUS_WAIT_MS = 200;

const encoder = new TextEncoder();

/** An API under test. */
export class StagedApi {
  /** The peers that have connected to the replica. */
  readonly dialledBy = new Set<string>();
  readonly stage: ReplicaStage;
  readonly api: HttpApi;
  /** The requests that reached the replica, in order. */
  readonly requests: Request[] = [];

  constructor(
    options: StageOptions & {
      readonly secret?: string;
      readonly host?: string;
      readonly httpKeyspace?: string;
      readonly httpHosts?: readonly string[];
      readonly isWhole?: boolean;
      readonly faults?: boolean;
      readonly loadHelp?: LoadHelp;
      /** Answers requests in place of the staged replica. */
      readonly ask?: (request: Request) => Promise<Result<Reply, Failure>>;
      /** What the other members answer; by default nobody answers. */
      readonly answerOf?: (member: string, request: Request) => Result<Reply, Failure>;
    } = {},
  ) {
    const stageOptions: StageOptions = {
      memberCount: 1,
      others: { items: { keys: "text" } },
      ...options,
    };
    const isWhole = options.isWhole ?? true;
    this.stage = isWhole ? ReplicaStage.whole(stageOptions) : new ReplicaStage(stageOptions);
    const host = options.host ?? "127.0.0.1";
    const { config } = this.stage;
    const given: ClusterConfig = {
      ...config,
      members: config.members.map((member, index) => ({
        ...member,
        http: { host, port: 8411 + index },
        ...(options.httpHosts && { httpHosts: options.httpHosts }),
      })),
      ...(options.secret === undefined ? {} : { secret: options.secret }),
      ...(options.faults === undefined ? {} : { faults: options.faults }),
      ...(options.httpKeyspace === undefined ? {} : { httpKeyspace: options.httpKeyspace }),
    };
    const ask = (request: Request): Promise<Result<Reply, Failure>> => {
      this.requests.push(request);
      const id = this.stage.request(request);
      this.stage.tick();
      // A status waits for the answers of the other members, which are silent here.
      if (request.op === "status") this.stage.tick(STATUS_WAIT_MS);
      const result = this.stage.reply(id);
      assert(result !== undefined, `${JSON.stringify(request)} has no answer`);
      return Promise.resolve(result);
    };
    const silence = fail<Failure>({ code: "timeout", message: "no answer" });
    this.api = new HttpApi(
      {
        config: given,
        selfId: this.stage.id,
        loadHelp: options.loadHelp,
        ask: options.ask ?? ask,
        askMember: (member, request) =>
          member === this.stage.id
            ? ask(request)
            : Promise.resolve(options.answerOf?.(member, request) ?? silence),
        status: () => this.stage.status(),
        wasDialledBy: (peer) => this.dialledBy.has(peer),
        metrics: () => ({ ...this.stage.metrics(), ...HOST_METRICS }),
      },
      { host, port: 8411 },
    );
  }

  /** Sends a request: `ask("PUT", "/items/a?level=ONE", { body: { value: 1 } })`. */
  async answer(
    method: string,
    target: string,
    { headers = {}, body }: AskedOptions = {},
  ): Promise<HttpResponse> {
    const [path = "", query = ""] = target.split(/\?(.*)/s);
    const isRaw = typeof body === "string" || body instanceof Uint8Array;
    const given = new Map([
      ["host", "localhost:8411"],
      ...(body === undefined || isRaw ? [] : [["content-type", "application/json"] as [string, string]]),
      ...Object.entries(headers).map(([name, value]): [string, string] => [name.toLowerCase(), value]),
    ]);
    const text = body === undefined ? "" : isRaw ? body : JSON.stringify(body);
    const bytes = typeof text === "string" ? encoder.encode(text) : text;
    const response = await this.api.answer({ method, path, query, headers: given, body: bytes });
    // The lock routes use the library, whose last tick must not outlive the test.
    if (path.includes("/locks/")) await new Promise((resolve) => setTimeout(resolve, TICK_MS));
    return response;
  }

  /** Sends a request and parses the body of the response as JSON. */
  async ask(method: string, target: string, options: AskedOptions = {}): Promise<ReadAnswer> {
    const { status, body, headers = {} } = await this.answer(method, target, options);
    return { status, headers, json: JSON.parse(body) };
  }
}
