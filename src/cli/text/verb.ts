/** The verbs of `quartet client`: syntax, help and action. @module */
import type { Caller } from "../../client/caller.ts";
import type { ClusterConfig, Credentials } from "../../config/cluster.ts";
import type { Level } from "../../protocol/level.ts";
import type { Arguments, Flags } from "./arguments.ts";
import type { Output } from "./output.ts";
import type { Interrupt } from "./interrupt.ts";

/** Context of one call of a verb. */
export interface Call {
  readonly caller: Caller;
  readonly output: Output;
  /** The keyspace set with `--keyspace` or `use`; absent for the default keyspace of the cluster. */
  readonly keyspace?: string;
  /** The level for requests that specify no LEVEL. If absent, the keyspace's default level applies. */
  readonly level?: Level;
  /** Whether stdin contains the commands, so that no value can be read from stdin. */
  readonly isStdinTaken?: boolean;
  /** Tells the verb of Ctrl-C. */
  readonly interrupt?: Interrupt;
  /** The cluster file, or a newer configuration; absent with `--connect`, or without a cluster file. */
  readonly config?: ClusterConfig;
  /** The path of the cluster file, if any. The file may have been edited since being loaded. */
  readonly file?: string;
  /** See `Access.isGuessed`. */
  readonly isGuessed?: boolean;
  /** The secret or token, and the TLS options, with which the client connects. Absent in a console or a script. */
  readonly credentials?: Credentials;
  /** Value of `--timeout`. */
  readonly timeoutMs?: number;
  /**
   * Set if a write whose answer is lost may be repeated through another replica. Absent in a console or a script,
   * because there the session decides which replica coordinates.
   */
  readonly mayRepeat?: true;
}

/** The part of a call that is needed to ask replicas. */
export type Asking = Pick<Call, "caller" | "timeoutMs">;

/** Runs the verb and returns the exit code. */
export type Action = (call: Call) => Promise<number>;

/** Syntax and summary of a verb, for help and completion. */
export interface CommandShape {
  readonly name: string;
  /** Operands, such as `KEY VALUE [LEVEL]`. Completion derives its candidates from these words. */
  readonly words: string;
  readonly summary: string;
  /** The flags specific to this verb, in addition to the common flags. */
  readonly flags?: Flags;
}

/** A verb with a help page. */
export interface DocumentedVerb extends CommandShape {
  /** The description and examples on the verb's help page. */
  readonly details: string;
  readonly flags: Flags;
}

/** A verb that sends requests to the cluster. */
export interface Verb extends DocumentedVerb {
  /** Whether the verb may write keys. The console may then warn that the outcome is unknown. */
  readonly isWrite?: boolean;
  /** Whether the verb runs only from the shell, not in a console or a script. */
  readonly isOfShell?: boolean;
  /** Parses the arguments, before the verb sends any request. Throws `UsageError`. */
  parse(given: Arguments): Action;
  /** Runs a form of the verb that needs no cluster; undefined if the arguments are another form. */
  runAlone?(given: Arguments, output: Output): Promise<number> | undefined;
}

/** A verb that needs no cluster. */
export interface LocalVerb extends DocumentedVerb {
  /** Runs the verb and returns the exit code. Throws `UsageError`. */
  run(given: Arguments, output: Output): Promise<number>;
}
