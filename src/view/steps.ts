/** The steps of a traced request as sentences. @module */
import { printable } from "../base/printable.ts";
import type { TraceStep, TraceWord } from "../protocol/trace.ts";
import type { VersionName } from "../protocol/version_name.ts";

/** The description of each step. A step unknown to this version of quartet is shown by its name. */
const SENTENCES: Readonly<Record<TraceWord, (step: TraceStep) => string>> = {
  received: ({ level, required }) => `received the request: ${level} needs ${copies(required ?? 0)}`,
  forwarded: (step) => `forwarded the request to ${names(step)}, the coordinator`,
  parked: () => "waits until its clock is ready",
  logged: ({ index, term }) =>
    `appended the write to the log, as the leader${
      index === undefined ? "" : `: index ${index}, term ${term}`
    }`,
  committed: (step) =>
    `committed ${step.index === undefined ? "the entry" : `index ${step.index}`}: ${
      names(step)
    } acknowledged it`,
  confirmed: ({ message = "with a majority" }) => `confirmed its leadership ${message}`,
  stamped: (step) => `assigned version ${held(step)}`,
  asked: (step) => `asked ${names(step)}`,
  not_asked: (step) => `did not ask ${names(step)}: not alive`,
  stored: (step) => `stored its own copy on disk${verdict(step)}`,
  owed_kept: (step) => `stored on disk that ${names(step)} may still need the write`,
  acked: (step) => `acknowledged${verdict(step)}`,
  searched: ({ message = "" }) => `searched ${printable(message)}`,
  answered: (step) => `answered with ${held(step)}${verdict(step)}`,
  refused: ({ message }) => `refused${message === undefined ? "" : `: ${printable(message)}`}`,
  died: () => "is down: its answer is no longer expected",
  deadline: (step) => `timeout: ${names(step)} did not answer in time`,
  level_met: (step) => `level met by ${names(step)}: an untraced request would end now`,
  failed: ({ code }) => `failed (${code}): an untraced request would end now`,
  repairing: (step) => `sends ${held(step)} to ${names(step)}: read repair`,
  repaired: (step) => `stored the repaired copy${verdict(step)}`,
  owed: (step) => `keeps a hint for ${names(step)}`,
  hint_kept: (step) => `stored the hint for ${names(step)} on disk`,
  hint_waits: (step) => `has no room for the hint for ${names(step)} yet, and will store it later`,
  hint_dropped: (step) => `dropped the hint for ${names(step)}: no room`,
  cut: () => "trace cut off: too many steps",
};

/** Describes a step, such as `asked r2 r3`. The caller adds the subject, which is the replica that took the step. */
export function stepText(step: TraceStep): string {
  return Object.hasOwn(SENTENCES, step.what) ? SENTENCES[step.what as TraceWord](step) : printable(step.what);
}

function names({ replicas = [] }: TraceStep): string {
  return replicas.length === 0 ? "no replica" : replicas.map(printable).join(" ");
}

function copies(count: number): string {
  return count === 1 ? "1 copy" : `${count} copies`;
}

function held({ version, deleted }: TraceStep): string {
  if (version === undefined) return "nothing";
  return `${versionText(version)}${deleted ? " (deleted)" : ""}`;
}

function verdict({ superseded_by, recovering }: TraceStep): string {
  return (superseded_by ? `; it holds a later write, ${versionText(superseded_by)}` : "") +
    (recovering ? "; it is recovering, so it does not count towards the level" : "");
}

/** Formats a version of a key as its stamp and the replica that assigned the stamp. */
export function versionText({ stamp, origin }: Pick<VersionName, "stamp" | "origin">): string {
  return `${stamp} ${replicaOf(origin)}`;
}

export function replicaOf(origin: string): string {
  return printable(origin.split(".")[0]!);
}
