/** What `quartet replica --local status` prints: a table, or with `--json` one object. @module */
import { type Member, placeText } from "../../config/cluster.ts";
import { UsageError } from "../text/arguments.ts";
import { Output } from "../text/output.ts";
import { failureObject } from "../text/receipt.ts";
import { formatTable } from "../text/table.ts";
import { isPaused, type ListedReplica } from "./by_hand.ts";
import { unknownUserText } from "./data_directory.ts";
import { shortPath } from "./program.ts";
import type { ReplicaProcess, ReplicaState } from "./replica_process.ts";

/** One replica as its supervisor sees it. `JSON.md` describes the fields, which may only be added. */
export interface LocalStatus {
  readonly id: string;
  readonly state: Exclude<ReplicaState, "idle"> | "stopped" | "running" | "unknown";
  /** The state in words, if they say more than `state`. */
  readonly detail?: string;
  readonly pid?: number | undefined;
  readonly address: string;
  readonly http?: string | undefined;
  readonly directory: string;
}

/** `byHand` is the process of the replica, if it runs although the supervisor has not started it. */
export function localStatus(
  member: Member,
  replica: ReplicaProcess,
  byHand: ListedReplica | undefined,
): LocalStatus {
  return {
    id: member.id,
    ...stateOf(replica, byHand),
    pid: (replica.process ?? byHand)?.pid,
    address: placeText(member),
    http: member.http && placeText(member.http),
    directory: replica.dataDirectory,
  };
}

function stateOf(
  { state, ending, process, dataDirectory }: ReplicaProcess,
  byHand: ListedReplica | undefined,
): Pick<LocalStatus, "state" | "detail"> {
  if (byHand !== undefined) {
    const seen = isPaused(byHand) ? "paused" : "running";
    return { state: seen, detail: `${seen}, started by hand` };
  }
  if (!process && unknownUserText(dataDirectory) !== undefined) {
    return { state: "unknown", detail: "data in use by an unknown process" };
  }
  if (state === "ended") return { state, detail: ending };
  if (state === "lost") return { state, detail: "data directory lost" };
  return { state: state === "idle" ? "stopped" : state };
}

/** Formats the status table, with one row per replica. */
export function statusTable(replicas: readonly LocalStatus[]): string {
  const rows = replicas.map(({ id, address, http = "-", pid = "-", state, detail = state, directory }) => [
    id,
    address,
    http,
    String(pid),
    detail,
    shortPath(directory),
  ]);
  const table = [["id", "address", "http", "pid", "state", "data"], ...rows];
  const hasHttp = replicas.some(({ http }) => http);
  return formatTable(hasHttp ? table : table.map((row) => row.toSpliced(2, 1))).join("\n");
}

/** Prints the supervisor's answer to `status --json`. */
export function printStatusObject(answer: string): void {
  new Output({ isJson: true }).json({ ok: true, replicas: JSON.parse(answer) });
}

/** Prints the error of a command with `--json`. */
export function printErrorObject(error: Error): void {
  const code = error instanceof UsageError ? "malformed_request" : "unavailable";
  new Output({ isJson: true }).json(failureObject({ code, message: error.message }));
}
