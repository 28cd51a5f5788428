/**
 * The plan, which holds everything that determines a run of the playground, and its encoding in the URL of the page.
 * @module
 */
import { fail, ok, type Result } from "../base/failure.ts";
import type { Level } from "../protocol/level.ts";

const NO_REPAIR = { read_repair: "off", hinted_handoff: false, anti_entropy: false };

/** The kinds of keyspace, each with its table in `cluster.toml`. */
export const KINDS = {
  quorum: { title: "Quorums", table: {} },
  strong: { title: "Raft", table: { mode: "strong" } },
  ring: { title: "A ring, three copies", table: { partitioner: "consistent-hash", replication: 3 } },
  siblings: { title: "Siblings", table: { siblings: true } },
  bare: { title: "Quorums, no repair", table: NO_REPAIR },
  hints: { title: "Only hints", table: { ...NO_REPAIR, hinted_handoff: true } },
  reads: { title: "Only read repair", table: { ...NO_REPAIR, read_repair: "background" } },
  trees: { title: "Only Merkle trees", table: { ...NO_REPAIR, anti_entropy: true } },
};

export type Kind = keyof typeof KINDS;

export const REPLICA_COUNTS = [3, 4, 5];
export const REPLICAS_MAX = 6;
export const TEXT_CHARS_MAX = 12;
export const CLOCKS_S = [-60, -5, 0, 5, 60];

/** Limits on the length of a run. They are needed because going back in time replays the run from its start. */
export const RUN_MS_MAX = 600_000;
export const ACTIONS_MAX = 500;

export function levelsOf(kind: Kind): Level[] {
  return kind === "strong" ? ["ONE", "LINEARIZABLE"] : ["ONE", "TWO", "THREE", "QUORUM", "ALL"];
}

/**
 * One action of the user. `cut`, `isolate`, `kill`, `pause`, `slow` and `load` are toggles: repeating the action undoes
 * it.
 */
export type Action =
  | readonly ["put", through: string, level: Level, key: string, value: string]
  | readonly ["get" | "delete", through: string, level: Level, key: string]
  | readonly ["cut", string, string]
  | readonly ["clock", replica: string, seconds: string]
  | readonly ["isolate" | "kill" | "pause" | "wipe" | "slow", replica: string]
  | readonly ["heal" | "load" | "add"];

export interface Plan {
  readonly seed: number;
  readonly replicas: number;
  readonly kind: Kind;
  /** The name of the chosen challenge; empty in free play. */
  readonly challenge: string;
  /** The user's actions, in chronological order. */
  readonly actions: { readonly atMs: number; readonly action: Action }[];
}

/**
 * Encodes a plan and the time to show as a link, such as
 * `seed=1&replicas=3&kind=quorum&challenge=&at=900&do=250,cut,r1,r2`.
 */
export function encodeLink({ seed, replicas, kind, challenge, actions }: Plan, atMs: number): string {
  const done = actions.map(({ atMs, action }) => `&do=${atMs},${action.map(encodeURIComponent).join()}`);
  return `seed=${seed}&replicas=${replicas}&kind=${kind}&challenge=${challenge}&at=${atMs}${done.join("")}`;
}

/** Parses a link from `encodeLink`. On failure, returns the part of the link that cannot be read. */
export function parseLink(
  link: string,
  challenges: readonly string[],
): Result<{ plan: Plan; atMs: number }, string> {
  const [head, ...parts] = link.split("&do=");
  const [, seed, replicas, kind = "", challenge = "", at] =
    /^seed=(\d{1,9})&replicas=(\d)&kind=(\w+)&challenge=(\w*)&at=(\d+)$/.exec(head!) ?? [];
  const isKnown = Object.hasOwn(KINDS, kind) && ["", ...challenges].includes(challenge);
  if (!isKnown || !REPLICA_COUNTS.includes(Number(replicas)) || Number(at) > RUN_MS_MAX) return fail(head!);
  if (parts.length > ACTIONS_MAX) return fail(`more than ${ACTIONS_MAX} actions`);
  const plan: Plan = {
    seed: Number(seed),
    replicas: Number(replicas),
    kind: kind as Kind,
    challenge,
    actions: [],
  };
  for (const part of parts) {
    const [time = "", ...action] = wordsOf(part);
    const atMs = /^\d+$/.test(time) ? Number(time) : Infinity;
    if (atMs > RUN_MS_MAX || atMs < (plan.actions.at(-1)?.atMs ?? 0) || !isAction(action, plan)) {
      return fail(part);
    }
    plan.actions.push({ atMs, action });
  }
  return ok({ plan, atMs: Number(at) });
}

function wordsOf(part: string): string[] {
  try {
    return part.split(",").map(decodeURIComponent);
  } catch {
    return [];
  }
}

export function isText(word: string): boolean {
  return word !== "" && word.length <= TEXT_CHARS_MAX && word.isWellFormed();
}

function isAction(words: readonly string[], { kind, replicas, actions }: Plan): words is Action {
  const count = replicas + actions.filter(({ action }) => action[0] === "add").length;
  const isId = (word: string): boolean => /^r[1-9]$/.test(word) && Number(word[1]) <= count;
  const isLevel = (word: string): boolean => levelsOf(kind).some((level) => level === word);
  const is = (names: string, ...tests: ((word: string) => boolean)[]): boolean =>
    names.split(" ").includes(words[0]!) && words.length === tests.length + 1 &&
    tests.every((test, at) => test(words[at + 1]!));
  if (is("cut", isId, isId)) return words[1] !== words[2];
  if (is("add")) return count < REPLICAS_MAX;
  return is("put", isId, isLevel, isText, isText) || is("get delete", isId, isLevel, isText) ||
    is("clock", isId, (word) => CLOCKS_S.map(String).includes(word)) ||
    is("isolate kill pause wipe slow", isId) || is("heal load");
}
