/** `locate`: shows a key's position on the ring, its replicas, and the copy on each replica. @module */
import { fail, ok, type Result } from "../../base/failure.ts";
import type { ReplicaAddress } from "../../client/tcp_link.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import type { Failure } from "../../protocol/failure.ts";
import { requiredCount } from "../../protocol/level.ts";
import type { Held } from "../../protocol/reply.ts";
import type { GroupStatus } from "../../protocol/status.ts";
import { noteAdvice } from "../cluster/advice.ts";
import { presentCluster } from "../cluster/present.ts";
import type { Paint } from "../text/output.ts";
import { printable } from "../../base/printable.ts";
import { failureObject, reportFailure } from "../text/receipt.ts";
import { defineVerb, WORD } from "../text/syntax.ts";
import { formatTable } from "../text/table.ts";
import type { Call, Verb } from "../text/verb.ts";
import { askHoldings, findPlacement } from "../view/cluster.ts";
import { askStatuses } from "../../view/ask_statuses.ts";
import type { StatusView } from "../../view/statuses.ts";
import { KeyHolders, keyspaceOf, levelsOf } from "../view/holders.ts";
import { type KeyPlace, keyPlaceOf, type Token } from "../view/key_place.ts";
import { versionsText } from "./inspect.ts";

/** `locate KEY` */
export const LOCATE: Verb = defineVerb({
  name: "locate",
  words: "KEY",
  summary: "shows a key's position on the ring, its replicas, and their copies",
  details:
    `Lists the replicas of the key in order of preference: the first is its primary. They are computed from the configuration, so
replicas that are down are listed too. Copies are shown as in inspect: "-" means that the replica does not have the key, "?"
that it did not answer. The last line names the levels that can be met now.

With partitioner = "consistent-hash" the position is a 64-bit hash of the key, and its upper 16 bits are the cell on the ring.
With "byte-ordered" the position is the key itself, and the range of keys with the same replicas is shown. With "all" there is
no ring: every key has the same replicas. In a strong keyspace the leader and the followers are shown.

EXAMPLES
  quartet client locate user:1 --keyspace items
  quartet client locate 7 --json`,
  operands: { key: WORD },
  flags: {},
  prepare: ({ key }) => (call) => locate(call, key),
});

/** The state of a replica. In eventual keyspaces only answers of an `up` replica count towards a level. */
export type HolderState = "up" | "starting" | "recovering" | "down";

/** A replica of the key, with its state and its versions. */
export interface HolderView {
  readonly id: string;
  readonly state: HolderState;
  /** The replica's role in the Raft group of a strong keyspace, if known. */
  readonly role?: GroupStatus["role"];
  /** Versions of the key on the replica; absent if unknown. */
  readonly held?: Held["versions"];
  /** The reason why the versions are unknown. */
  readonly failure?: Failure;
}

/** A key and its replicas. */
export interface LocationView {
  readonly keyspace: Keyspace;
  readonly place: KeyPlace;
  /** The replicas of the key, in order of preference. */
  readonly holders: readonly HolderView[];
}

async function locate(call: Call, key: string): Promise<number> {
  const { output } = call;
  const view = await look(call, key);
  if (!view.ok) {
    const code = reportFailure(view.failure, output);
    noteAdvice(call, view.failure, { key });
    return code;
  }
  if (output.isJson) output.json(locationObject(view.value));
  else {
    for (const line of locationLines(view.value, output.paintOut, output.widthOut)) output.verbatim(line);
    output.note(levelsText(view.value));
  }
  return 0;
}

async function look(call: Call, word: string): Promise<Result<LocationView, Failure>> {
  const { caller } = call;
  const cluster = await presentCluster(call);
  if (!cluster.ok) return cluster;
  const { members, config } = cluster.value;
  const placement = await findPlacement({ ...call, config });
  if (!placement.ok) return placement;
  const { replication, name } = placement.value;
  if (replication > members.length) {
    const message =
      `keyspace "${name}" needs ${replication} replicas, but the client knows only ${members.length}`;
    return fail({ code: "internal", message });
  }
  const keyspace = keyspaceOf(placement.value, members);
  const place = keyPlaceOf(keyspace, word);
  if (!place.ok) return place;
  const replicas = place.value.preference.map((id) => members.find((member) => member.id === id)!);
  const [statuses, holdings] = await Promise.all([
    askStatuses(caller, replicas),
    askHoldings(caller, replicas, name, [word], new KeyHolders(placement.value, members)),
  ]);
  const held = holdings.keys[0]?.held;
  return ok({
    keyspace,
    place: place.value,
    holders: statuses.map((status) => holderOf(status, { name, held, failures: holdings.failures })),
  });
}

function holderOf(
  { replica: { id }, result }: { readonly replica: ReplicaAddress } & StatusView,
  { name, held, failures }: {
    readonly name: string;
    readonly held: ReadonlyMap<string, Held["versions"]> | undefined;
    readonly failures: ReadonlyMap<string, Failure>;
  },
): HolderView {
  if (!result.ok) return { id, state: "down", failure: result.failure };
  const { ready, recovering, groups } = result.value;
  const group = groups?.find(({ keyspace }) => keyspace === name);
  const isLearning = recovering || group?.voter === false;
  const stateIfReady = isLearning ? "recovering" : "up";
  const state: HolderState = ready ? stateIfReady : "starting";
  const failure = failures.get(id);
  const known = { id, state, role: group?.role };
  return failure === undefined ? { ...known, held: held?.get(id) ?? [] } : { ...known, failure };
}

/** The key and its replicas as lines of text. */
export function locationLines(
  { keyspace, place, holders }: LocationView,
  paint: Paint,
  widthMax?: number,
): string[] {
  const { name, mode, partitioner, replication } = keyspace.config;
  const rows = [
    ["replica", "role", "state", "holds"],
    ...holders.map(({ id, state, role, held }, index) => [
      id,
      mode === "strong" ? role?.replace("_", "-") ?? "?" : rankText(index),
      state,
      versionsText(held),
    ]),
  ];
  return [
    `keyspace ${name}: ${mode === "strong" ? "strong, " : ""}${partitioner}, ${replication} ${
      replication === 1 ? "copy" : "copies"
    }`,
    `key ${printable(String(place.key))}: ${tokenText(place.token)}`,
    ...formatTable(rows, {
      widthMax,
      paint: (text, row, column) => {
        if (row === 0) return paint.bold(text);
        const state = holders[row - 1]!.state;
        if (column !== 2 || state === "up") return text;
        return state === "down" ? paint.red(text) : paint.yellow(text);
      },
    }),
  ];
}

/** The role of the replica at `index` in the preference list of an eventual key. */
function rankText(index: number): string {
  return index === 0 ? "primary" : `copy ${index + 1}`;
}

function tokenText(token: Token): string {
  switch (token.kind) {
    case "none":
      return "no ring, every key has the same replicas";
    case "byte":
      return `position ${token.token}, in the range ${token.first} to ${token.last}`;
    case "hash":
      return `position ${token.token}, in cell ${token.cell} of ${token.cellCount}`;
  }
}

/** The levels for which enough replicas are up, such as `1 of 3 replicas are up: enough for ONE`. */
export function levelsText({ keyspace, holders }: LocationView): string {
  const count = holders.filter(({ state }) => state === "up").length;
  const isLed = keyspace.config.mode !== "strong" || holders.some(({ role }) => role === "leader");
  const levels = levelsOf(keyspace.config.mode).filter((level) =>
    requiredCount(level, keyspace.copies) <= count && (isLed || level !== "LINEARIZABLE")
  );
  return `${isLed ? "" : "no leader; "}${count} of ${holders.length} ${
    holders.length === 1 ? "replica is" : "replicas are"
  } up: ${levels.length === 0 ? "too few for any level" : `enough for ${levels.join(" ")}`}`;
}

/** The object that `locate --json` prints. */
export function locationObject({ keyspace, place, holders }: LocationView): Record<string, unknown> {
  const { name, partitioner, replication } = keyspace.config;
  return {
    ok: true,
    keyspace: name,
    key: place.key,
    partitioner,
    copies: replication,
    ...tokenFields(place.token),
    preference: place.preference,
    holders: place.holders,
    replicas: holders.map(({ id, state, role, held, failure }) => ({
      id,
      state,
      ...(role === undefined ? {} : { role }),
      ...(held === undefined ? {} : { held }),
      ...(failure && failureObject(failure)),
    })),
  };
}

function tokenFields(token: Token): Record<string, unknown> {
  switch (token.kind) {
    case "none":
      return {};
    case "byte":
      return { token: token.token, range: { first: token.first, last: token.last } };
    case "hash":
      return { token: token.token, cell: token.cell };
  }
}
