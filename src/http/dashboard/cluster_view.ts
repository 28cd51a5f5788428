/**
 * Collects the status of every member for the dashboard. Members are queried only on demand, and the result
 * is cached briefly.
 * @module
 */
import { placeText } from "../../config/cluster.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { ActiveFault } from "../../protocol/fault.ts";
import type { Status } from "../../protocol/status.ts";
import { REQUEST_TIME_BOUNDS_MS } from "../../replica/core/request_meter.ts";
import type { Backend } from "../routes/route.ts";
import { errorBody, type HttpResponse, jsonResponse } from "../server/exchange.ts";

/** A result is reused for this long, counted from the start of its collection. */
const FRESH_MS = 900;

/** Timeout for the status of another member. A slower member is listed without its status. */
const STATUS_MS = 700;

/** Timeout for checking whether a silent member is paused. */
const FAULTS_MS = 300;

/** One member with its status, or with the error of the status request. */
interface MemberView {
  readonly id: string;
  readonly address: string;
  readonly http?: string;
  readonly status?: Status;
  readonly error?: ReturnType<typeof errorBody>;
  /** The faults of a member whose status timed out. A paused member answers only requests about faults. */
  readonly faults?: readonly ActiveFault[];
}

/** The state of all members, collected on request. */
export class ClusterView {
  readonly #backend: Backend;
  readonly #nowMs: () => number;
  #answer: Promise<HttpResponse> | undefined;
  #begunMs = 0;

  /** `nowMs`: a monotonic clock. */
  constructor(backend: Backend, nowMs: () => number) {
    this.#backend = backend;
    this.#nowMs = nowMs;
  }

  /** The response of `/v1/cluster`. */
  answer(): Promise<HttpResponse> {
    const nowMs = this.#nowMs();
    if (this.#answer === undefined || nowMs - this.#begunMs >= FRESH_MS) {
      this.#begunMs = nowMs;
      this.#answer = this.#gather();
    }
    return this.#answer;
  }

  async #gather(): Promise<HttpResponse> {
    const { config, selfId } = this.#backend;
    const replicas = await Promise.all(config.members.map(async ({ id, host, port, http }) => ({
      id,
      address: placeText({ host, port }),
      http: http && placeText(http),
      ...await this.#askMember(id),
    })));
    return jsonResponse(200, {
      cluster: config.cluster,
      asked: selfId,
      faults: config.faults,
      request_time_bounds_ms: REQUEST_TIME_BOUNDS_MS,
      default_keyspace: config.defaultKeyspace,
      keyspaces: [...config.keyspaces.values()].map((keyspace) => ({
        name: keyspace.name,
        mode: keyspace.mode,
        keys: keyspace.keys,
        copies: keyspace.replication,
        default_level: keyspace.defaultLevel,
      })),
      replicas,
    });
  }

  async #askMember(id: string): Promise<Pick<MemberView, "status" | "error" | "faults">> {
    const { config, askMember } = this.#backend;
    const result = await askMember(id, { op: "status" }, STATUS_MS);
    if (result.ok && result.value.kind === "status") return { status: result.value.status };
    const failure: Failure = result.ok
      ? { code: "internal", message: `the replica sent an unexpected answer: "${result.value.kind}"` }
      : result.failure;
    const error = errorBody(failure);
    if (!config.faults || failure.code !== "timeout") return { error };
    const listed = await askMember(id, { op: "fault", action: "list" }, FAULTS_MS);
    return { error, faults: listed.ok && listed.value.kind === "faults" ? listed.value.faults : undefined };
  }
}
