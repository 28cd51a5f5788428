/**
 * Messages between replicas about the copies of keys. Wire format: only append.
 *
 * `round` identifies a request within the sending process, and the answer carries the same number.
 * @module
 */
import type { Result } from "../../base/failure.ts";
import type { ErrorCode } from "../../protocol/error_codes.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { Reply } from "../../protocol/reply.ts";
import type { ForwardedRequest, WireKey } from "../../protocol/request.ts";
import type { Vector, Version } from "../../versions/version.ts";

/**
 * Asks the receiver to store versions of one or more keys. `cause` says whether the versions come from client
 * writes, a repair or hints.
 */
export interface WriteMessage {
  readonly type: "write";
  readonly round: number;
  readonly cause: "put" | "repair" | "hint";
  /** Invariant: not empty. */
  readonly entries: readonly NamedEntry[];
  /**
   * If present, `entries` contains every write to an eventual keyspace that the sender coordinated after this
   * stamp, up to the last entry. Absent if there may be other such writes, or if the keyspace keeps siblings.
   */
  readonly after?: number;
  /** The sender's directory epoch, if the writes belong to its feed. */
  readonly epoch?: string;
}

/**
 * Acknowledges a write: the sender has stored all versions, except refused, superseded and already known
 * ones.
 */
export interface WrittenMessage {
  readonly type: "written";
  readonly round: number;
  /** Entries that were already superseded, by index. */
  readonly superseded?: readonly Superseded[];
  /** Refused entries, by index. A sender that refuses the whole write answers with `refused` instead. */
  readonly refused?: readonly RefusedEntry[];
  /** The sender is recovering, so the acknowledgement does not count towards any level. */
  readonly recovering?: true;
}

/** An entry of a write, and the newer version that the sender has instead. */
export interface Superseded {
  readonly index: number;
  readonly stamp: number;
  readonly origin: string;
}

/** An entry of a write that the sender refused to store. */
export interface RefusedEntry {
  readonly index: number;
  readonly code: ErrorCode;
  readonly message: string;
}

/** The sender refuses the request. */
export interface RefusedMessage {
  readonly type: "refused";
  readonly round: number;
  readonly code: ErrorCode;
  readonly message: string;
}

/** Asks for the versions of a key. */
export interface ReadMessage {
  readonly type: "read";
  readonly round: number;
  readonly keyspace: string;
  readonly key: WireKey;
  /** The writes that the client's session has seen, for `covered` in the answer (HAZARD H12). */
  readonly vector?: Vector;
}

/** The versions on the sender's disk; empty if there are none. */
export interface AnswerMessage {
  readonly type: "answer";
  readonly round: number;
  readonly versions: readonly Version[];
  /** The sender is recovering, so the answer does not count towards any level. */
  readonly recovering?: true;
  /** The indexes of the entries in the request's `vector` that the sender's copies are known to cover. */
  readonly covered?: readonly number[];
  /**
   * Present only if `versions` is empty. The sender has seen all versions up to this stamp, so any such
   * version that another replica still stores has been deleted (HAZARD H30).
   */
  readonly floor?: number;
}

/**
 * Asks the receiver to coordinate a request without forwarding it again. The request comes from a client or
 * from the sender itself, and names its keyspace and, where applicable, its level.
 */
export interface ForwardMessage {
  readonly type: "forward";
  readonly round: number;
  /**
   * Identifies the message together with `round`, so that duplicates are detected. The sender uses new values
   * after each start. The value is 0 for watches, which may be repeated.
   */
  readonly life: number;
  readonly request: ForwardedRequest;
}

/** The answer to a forwarded request. */
export interface ForwardedMessage {
  readonly type: "forwarded";
  readonly round: number;
  readonly reply: Result<
    Extract<Reply, { kind: "written" | "value" | "transacted" | "page" | "changes" | "registered" | "led" }>,
    Failure
  >;
}

/** Asks for a page of the receiver's keys, in key order. Sent by a replica that may lack keys. */
export interface FillMessage {
  readonly type: "fill";
  readonly round: number;
  readonly keyspace: string;
  /** The page starts after this key; absent for the first page. */
  readonly after?: WireKey;
}

/** One page of the sender's keys. */
export interface FilledMessage {
  readonly type: "filled";
  readonly round: number;
  readonly entries: readonly Entry[];
  readonly more: boolean;
  /** The keyspace may be new: the sender's disk had no complete copy of it when the process started. */
  readonly unknown?: true;
  /** The sender has all keys that the current layout assigns to it. */
  readonly whole?: true;
  /** The sender's copies are outdated, and may lack writes that the sender has acknowledged. */
  readonly outdated?: true;
  /**
   * The sender has only keys that the layout assigns to it, so an anti-entropy pass finds everything that the
   * receiver needs.
   */
  readonly own?: true;
}

/** Asks for a page of keys, in key order, for a coordinated scan. */
export interface ScanMessage {
  readonly type: "scan";
  readonly round: number;
  readonly keyspace: string;
  /** The prefix of the keys; absent for all keys. */
  readonly prefix?: string;
  /** The page starts after this key; absent for the first page. */
  readonly after?: WireKey;
  /** The maximum number of keys. */
  readonly limit: number;
  /** Whether each value in the page is replaced by "". */
  readonly keys_only?: true;
}

/** One page of the sender's keys, including deleted keys. A page with `more` has at least one key. */
export interface ScannedMessage {
  readonly type: "scanned";
  readonly round: number;
  readonly entries: readonly Entry[];
  readonly more: boolean;
  /** The sender is recovering, so the page does not count towards any level. */
  readonly recovering?: true;
  /** Like `floor` in `AnswerMessage`, for the keys that the page covers but does not list. */
  readonly floor?: number;
}

/** Versions of one key. */
export interface Entry {
  readonly key: WireKey;
  readonly versions: readonly Version[];
}

/** Versions of one key of a keyspace. */
export interface NamedEntry extends Entry {
  readonly keyspace: string;
}

/** A message of anti-entropy about keys that the sender has read. */
interface WithFloor {
  /** The sender's floor in the keyspace when it read the keys (`replica/feed/floors.ts`); absent if 0. */
  readonly floor?: number;
}

/** The part of the gaps in the feeds that a successful pass closes (`replica/feed/floors.ts`). */
export interface Closing {
  /** The view in which the pass began. */
  readonly view: string;
  /** The lowest position of both replicas when the pass began. */
  readonly until: number;
}

/**
 * Anti-entropy: asks the receiver to compare the hashes of these ranges (`replica/merkle/tree.ts`). The
 * hashes cover only the cells that both replicas share.
 */
export interface CompareMessage {
  readonly type: "compare";
  readonly round: number;
  readonly keyspace: string;
  /** `Keyspace.placementHash` of the sender. */
  readonly placed?: string;
  readonly width: number;
  readonly parts: number;
  readonly ranges: readonly number[];
  /** The concatenated hashes of all parts of the ranges, eleven characters each. */
  readonly hashes: string;
}

/** The indexes of the parts that differ. `lacking` lists the differing parts that are empty on the sender. */
export interface ComparedMessage {
  readonly type: "compared";
  readonly round: number;
  readonly differ: readonly number[];
  readonly lacking: readonly number[];
  /** The epoch of the sender's data directory. */
  readonly epoch?: string;
  /** The sender's lowest position (`FloorReport`); absent if the sender has none or is recovering. */
  readonly promise?: number;
}

/**
 * Anti-entropy: lists the sender's keys in these cells, so that the receiver can compare them with its own.
 * Keys are ordered by cell, and within a cell by bytes.
 */
export interface ListMessage extends WithFloor {
  readonly type: "list";
  readonly round: number;
  readonly keyspace: string;
  /** `Keyspace.placementHash` of the sender. */
  readonly placed?: string;
  /** The first cell of each span, and the cell after its last one. */
  readonly spans: readonly number[];
  /** The list starts after this key, or at the first key if absent. */
  readonly after?: WireKey;
  /** The list ends with this key, or at the last key if absent. */
  readonly until?: WireKey;
  /**
   * All keys in this range that the sender has and both replicas should have, with their greatest stamps and
   * the digests of their records.
   */
  readonly digests: readonly (readonly [key: WireKey, stamp: number, digest: string])[];
  /** If set, the answer contains no versions and only lists the differing keys in `wants`. */
  readonly dry_run?: true;
}

/**
 * The answer to `list`: the versions that the receiver lacks, and the keys whose versions the sender wants.
 * In a dry run, `wants` lists the keys that differ.
 */
export interface ListedMessage extends WithFloor {
  readonly type: "listed";
  readonly round: number;
  readonly entries: readonly Entry[];
  readonly wants: readonly WireKey[];
  /** The epoch of the sender's data directory. */
  readonly epoch?: string;
  /** The last key that the answer covers; absent if the answer covers all requested keys. */
  readonly last?: WireKey;
}

/** Anti-entropy: asks the receiver to store these versions. */
export interface GiveMessage extends WithFloor {
  readonly type: "give";
  readonly round: number;
  readonly keyspace: string;
  /** `Keyspace.placementHash` of the sender. */
  readonly placed?: string;
  readonly entries: readonly Entry[];
  /**
   * The expected epoch of the receiver's data directory. A receiver with a different epoch cannot tell which
   * of the versions were deleted, and must therefore refuse the versions.
   */
  readonly epoch?: string;
}

/**
 * Acknowledges `give`: the sender has stored all versions that were new to it. `entries` lists the keys for
 * which the sender may have further versions, each key with all its versions.
 */
export interface GivenMessage extends WithFloor {
  readonly type: "given";
  readonly round: number;
  readonly entries: readonly Entry[];
  /** Set if some keys did not fit into `entries`. */
  readonly more?: true;
}

/**
 * Anti-entropy: reports that the sender's pass has ended. The fields of `Closing` are present if the pass has
 * closed gaps. The receiver sends no answer.
 */
export interface PassedMessage extends Partial<Closing> {
  readonly type: "passed";
  readonly round: number;
  /** The number of keys that differed. */
  readonly differing: number;
  /** Whether the pass repaired all differences in the keyspaces that scheduled passes compare. */
  readonly agreed: boolean;
  /** The duration of the pass. */
  readonly took_ms: number;
}

/** All messages of anti-entropy. */
export type AntiEntropyMessage =
  | CompareMessage
  | ComparedMessage
  | ListMessage
  | ListedMessage
  | GiveMessage
  | GivenMessage
  | PassedMessage;
