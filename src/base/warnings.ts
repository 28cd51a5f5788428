/** Warnings for the operator of a replica, each shown while its cause lasts. @module */

/**
 * The kinds of warnings that a replica can report. `view/problem_kinds.ts` has the rank and the effect of each
 * kind. Wire format: only append new kinds.
 */
export type WarningKind =
  | "certificate"
  | "clock"
  | "clock_ahead"
  | "configuration"
  | "connections"
  | "consent"
  | "copies_differ"
  | "copy_renewed"
  | "damaged_copy"
  | "edit"
  | "failing_requests"
  | "hints_dropped"
  | "keys_lost"
  | "log_contradicted"
  | "memory"
  | "open_files"
  | "rejected"
  | "restore"
  | "second_cluster"
  | "slow_disk"
  | "slow_network"
  | "slow_peer"
  | "slow_replica"
  | "slow_writes"
  | "surplus"
  | "tombstones"
  | "unreachable";

/** A kind, which may be followed by the name of a replica or keyspace. */
export type WarningName = WarningKind | `${WarningKind}:${string}`;

/** What programs need to know about a warning, so that they need not read its text. */
export interface WarningFacts {
  /** Overrides the kind, which by default is the part of the warning's name before the colon. */
  readonly kind?: WarningKind;
  /** The replicas that the warning is about. */
  readonly replicas?: readonly string[];
  /** The end of the text that says what to do. */
  readonly advice?: string | undefined;
}

export interface Warning extends WarningFacts {
  readonly name: WarningName;
  readonly text: string;
  readonly kind: WarningKind;
}

/** Builds a warning. `text` describes the problem and the remedy. */
export function warningOf(name: WarningName, text: string, facts: WarningFacts = {}): Warning {
  return { name, text, kind: name.split(":")[0] as WarningKind, ...facts };
}

/** Called when a warning starts, changes its text, or ends (`text` is undefined). */
export type OnWarning = (name: string, text: string | undefined) => void;

/** The warnings of one replica. `status` and `/metrics` show them, and the log records each change. */
export class Warnings {
  readonly #byName = new Map<WarningName, Warning>();
  readonly #onChange: OnWarning;

  constructor(onChange: OnWarning = () => {}) {
    this.#onChange = onChange;
  }

  /** Starts or updates a warning. */
  set(name: WarningName, text: string, facts?: WarningFacts): void {
    const isNews = this.#byName.get(name)?.text !== text;
    this.#byName.set(name, warningOf(name, text, facts));
    if (isNews) this.#onChange(name, text);
  }

  /** Ends the warning with this name, if any. */
  clear(name: WarningName): void {
    if (this.#byName.delete(name)) this.#onChange(name, undefined);
  }

  /** The current warnings, oldest first. */
  list(): Warning[] {
    return [...this.#byName.values()];
  }
}
