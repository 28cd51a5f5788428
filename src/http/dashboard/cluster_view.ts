/**
 * Collects the status of every member for the dashboard. Members are queried only on demand, and the result
 * is cached briefly.
 * @module
 */
import { listed } from "../../base/counted.ts";
import { causeOf } from "../../base/problem.ts";
import { fail, ok } from "../../base/failure.ts";
import { spanText } from "../../base/span_text.ts";
import { type ClusterConfig, placeText } from "../../config/cluster.ts";
import { isMoving } from "../../config/keyspace.ts";
import { type CopyProgress, copyProgress } from "../../placement/move_estimates.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { ActiveFault } from "../../protocol/fault.ts";
import type { LogEnd } from "../../protocol/log_end.ts";
import { type Right, rightProblem } from "../../protocol/rights.ts";
import type { Status } from "../../protocol/status.ts";
import { REQUEST_TIME_BOUNDS_MS } from "../../replica/core/request_meter.ts";
import { faultRows } from "../../view/faults.ts";
import { groupRows } from "../../view/groups.ts";
import { type Health, healthIn } from "../../view/health.ts";
import { askLog } from "../../view/logs.ts";
import { bytesText, clockLeadMs, clockText } from "../../view/machines.ts";
import { agreementRows, linkRows, timingRows } from "../../view/pairs.ts";
import { isCutOff } from "../../view/pictures/cluster.ts";
import { countText, type Look, rateRows, ratesByKeyspace, requestsPerSecond } from "../../view/rates.ts";
import { hintsText, stateOf, statusesIn, type StatusView } from "../../view/statuses.ts";
import type { Table } from "../../view/table.ts";
import { durationText } from "../../view/time.ts";
import type { Backend } from "../routes/route.ts";
import { errorBody, type HttpResponse, jsonResponse } from "../server/exchange.ts";
import { drawnGroups, picturesOf } from "./pictures.ts";
import { startCommand } from "./start_commands.ts";

/** A result is reused for this long, counted from the start of its collection. */
const FRESH_MS = 900;

/** Timeout for the status of another member. A slower member is listed without its status. */
const STATUS_MS = 700;

/** Timeout for checking whether a silent member is paused. */
const FAULTS_MS = 300;

const IDLE = { perSecond: 0, failedPerSecond: 0, p50Ms: undefined, p99Ms: undefined };

/** One member with its status, or with the error of the status request. */
export interface MemberView {
  readonly id: string;
  readonly address: string;
  readonly http?: string;
  readonly status?: Status;
  readonly error?: ReturnType<typeof errorBody>;
  /** The faults of a member whose status timed out. A paused member answers only requests about faults. */
  readonly faults?: readonly ActiveFault[];
}

/** The response of `/v1/cluster`. */
export interface ClusterState {
  readonly cluster: string;
  readonly asked: string;
  readonly faults: boolean;
  readonly request_time_bounds_ms: readonly number[];
  readonly default_keyspace: string;
  readonly keyspaces: readonly {
    readonly name: string;
    readonly mode: "eventual" | "strong";
    readonly keys: "byte" | "text";
    readonly copies: number;
    readonly default_level: string;
  }[];
  readonly replicas: readonly MemberView[];
  readonly shown: Texts & {
    readonly pictures: ReturnType<typeof picturesOf>;
    readonly rights: Rights;
    /** The keyspaces that keep siblings. */
    readonly with_siblings: readonly string[];
  };
}

/** The actions that the page may offer to this user. `read` and `write` list keyspaces. */
interface Rights {
  readonly read: readonly string[];
  readonly write: readonly string[];
  readonly faults: boolean;
  readonly repair: boolean;
}

type TableName = "links" | "agreement" | "timing" | "groups" | "faults" | "rates";

interface Texts extends Readonly<Record<TableName, Table["rows"]>> {
  readonly health: Health;
  /**
   * The command that starts each member, by id. Running members are included, because the page can no longer ask
   * for a command once the replica that serves it is down.
   */
  readonly start_commands: Readonly<Record<string, string>>;
  /** One card for each member. Each fact is a pair of a label and its text. */
  readonly cards: readonly { readonly state?: string; readonly facts: readonly [string, string][] }[];
  /** The requests per second for each row of `rates`. */
  readonly per_second: readonly number[];
  readonly move: string | undefined;
}

/** The state of all members, collected on request. */
export class ClusterView {
  readonly #backend: Backend;
  readonly #nowMs: () => number;
  #answer: Promise<HttpResponse> | undefined;
  #begunMs = 0;
  #looks: ReadonlyMap<string, Look> = new Map();
  #lastStatuses: readonly Status[] = [];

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
    const rights = rightsOf(this.#backend);
    const drawn = await Promise.all(
      replicas.map(async (each) => ({ ...each, logs: await this.#logs(each, rights) })),
    );
    return jsonResponse(
      200,
      {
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
        shown: {
          ...this.#shown(replicas),
          pictures: picturesOf(config, drawn, await this.#copies(replicas), { mayCut: rights.faults }),
          rights,
          with_siblings: [...config.keyspaces.values()].filter(({ siblings }) => siblings).map(({ name }) =>
            name
          ),
        },
      } satisfies ClusterState,
    );
  }

  async #logs({ id, status }: MemberView, { read }: Rights): Promise<Map<string, LogEnd>> {
    const { config, askMember } = this.#backend;
    const logs = new Map<string, LogEnd>();
    const hasGroup = (name: string): boolean =>
      status?.groups?.some(({ keyspace }) => keyspace === name) === true;
    const shown = drawnGroups(config).filter(({ name }) => read.includes(name) && hasGroup(name));
    await Promise.all(shown.map(async ({ name }) => {
      const log = await askLog((request) => askMember(id, request, STATUS_MS), name);
      if (log.ok && log.value !== undefined) logs.set(name, log.value);
    }));
    return logs;
  }

  async #copies(members: readonly MemberView[]): Promise<CopyProgress[]> {
    if (moveText(this.#backend.config) === undefined) return [];
    const result = await this.#backend.ask({ op: "config" });
    return result.ok && result.value.kind === "config"
      ? copyProgress(result.value.config, members.flatMap(({ status }) => status ?? [])).filter(({ keys }) =>
        keys > 0
      )
      : [];
  }

  /**
   * The texts and tables of the dashboard, in the same words as the commands `client status` and `client top` print.
   */
  #shown(members: readonly MemberView[]): Texts {
    const { config } = this.#backend;
    const views = members.map(({ id, status, error, faults }): StatusView => ({
      replica: { id, host: "", port: 0 },
      result: status === undefined ? fail(error!) : ok(status),
      faults,
    }));
    const before = this.#looks;
    const looks = new Map(
      statusesIn(views).map((status) => [status.id, { atMs: status.uptime_ms, status }]),
    );
    this.#looks = looks;
    const measured = ratesByKeyspace(before, looks);
    const rates = new Map(Array.from(config.keyspaces.keys(), (name) => [name, measured.get(name) ?? IDLE]));
    this.#lastStatuses = members.flatMap(({ id, status }) =>
      status ?? this.#lastStatuses.filter((last) => last.id === id)
    );
    return {
      health: healthIn(views),
      start_commands: Object.fromEntries(
        members.map(({ id }) => [id, startCommand(id, config, this.#lastStatuses)]),
      ),
      cards: members.map((member) =>
        cardOf(member, member.status && requestsPerSecond(before.get(member.id), looks.get(member.id)!))
      ),
      links: linkRows(views),
      agreement: agreementRows(views),
      timing: timingRows(views),
      groups: groupRows(views),
      faults: faultRows(members.map(({ id, status, faults }) => ({ id, faults: status?.faults ?? faults }))),
      rates: rateRows(rates),
      per_second: Array.from(rates.values(), ({ perSecond }) => perSecond),
      move: moveText(config),
    };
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

function rightsOf({ config, bearer }: Backend): Rights {
  const has = (right: Right, keyspace = ""): boolean =>
    bearer === undefined || rightProblem(bearer, config, { right, keyspace, what: "" }) === undefined;
  const names = [...config.keyspaces.keys()];
  return {
    read: names.filter((name) => has("read", name)),
    write: names.filter((name) => has("write", name)),
    faults: config.faults && has("secret"),
    repair: has("secret"),
  };
}

function cardOf(
  { status, error, faults = [] }: MemberView,
  perSecond: number | undefined,
): Texts["cards"][number] {
  const pause = faults.find(({ kind }) => kind === "pause");
  const silence = pause ? `paused for another ${spanText(pause.left_ms)}` : error && causeOf(error);
  const facts: Record<string, (status: Status) => string> = {
    "up for": ({ uptime_ms }) => durationText(uptime_ms),
    "requests/s": () => perSecond === undefined ? "" : countText(perSecond),
    memory: ({ machine }) => bytesText(machine?.memory_bytes),
    "disk used": ({ machine }) => bytesText(machine?.data_bytes),
    "disk free": ({ machine }) => bytesText(machine?.disk_free_bytes),
    clock: (known) => clockText(clockLeadMs(known)),
    "hints waiting": hintsText,
  };
  return {
    state: status === undefined ? silence : stateText(status),
    facts: Object.entries(facts).map(([name, textOf]) => [name, status === undefined ? "–" : textOf(status)]),
  };
}

function stateText(status: Status): string {
  return status.ready && isCutOff(status) ? "cut off" : stateOf(status);
}

function moveText({ keyspaces }: ClusterConfig): string | undefined {
  const moving = [...keyspaces.values()].filter(isMoving).map(({ name }) => name);
  return moving.length === 0 ? undefined : `keys of ${listed(moving)} are moving to other replicas`;
}
