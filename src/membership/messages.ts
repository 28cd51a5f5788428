/** The heartbeats of members. Wire format: only append. @module */

/**
 * A heartbeat, sent for example on a new link and when the failure detector asks for one. The peer answers
 * with `heartbeat_ack`, unless it is still starting. Only a heartbeat can have `unreached`, and only an
 * answer can have `reached`.
 */
export interface Heartbeat {
  readonly type: "heartbeat" | "heartbeat_ack";
  /** The sender's directory epoch. */
  readonly epoch: string;
  /** The receiver's directory epochs that the sender knows, newest last; empty before their first contact. */
  readonly known_epochs: readonly string[];
  /** The sender's wall clock. */
  readonly wall_ms: number;
  /**
   * The sender's directory may lack data, for example because it is new, was wiped, must store more keys than
   * before, or missed a collection of tombstones. The sender's answers then do not count towards any level in
   * eventual keyspaces (HAZARD H7).
   */
  readonly recovering: boolean;
  /**
   * At its start, the sender had a layout that is not from the cluster's bootstrap, or is no longer current.
   * So a new replica may lack data that the others have.
   */
  readonly settled?: true;
  /**
   * The receiver's disk has all writes to its keys in eventual keyspaces that the sender created with stamps
   * after `after` and up to `until`, or newer versions. The claim is valid only for the receiver's directory
   * with this epoch (HAZARD H12).
   */
  readonly complete?: { readonly epoch: string; readonly after: number; readonly until: number };
  /** A stamp below those of all writes of the sender's process. Absent in the directory's first process. */
  readonly run?: number;
  /**
   * The sender's part in the collection of tombstones. Absent if no keyspace collects tombstones, or while
   * the sender does not know its promise.
   */
  readonly collection?: CollectionAccount;
  /** The newest signs of life that the sender knows (`gossip.ts`). Absent with up to four members. */
  readonly lives?: Lives;
  /** Asks which of these members the receiver reaches. The sender does not reach them. */
  readonly unreached?: readonly string[];
  /** The answer to `unreached`: the listed members that the sender of the answer reaches. */
  readonly reached?: readonly string[];
}

/** The newest count of each member in `ids`, and its age in milliseconds. The lists are equally long. */
export interface Lives {
  readonly ids: readonly string[];
  readonly counts: readonly number[];
  readonly ages: readonly number[];
}

/** One member's report for the collection of tombstones (`replica/tombstones/proof.ts`). */
export interface CollectionAccount {
  /**
   * Identifies the sender's members and keyspaces. A receiver with different members or keyspaces does not
   * use the report as proof.
   */
  readonly layout: string;
  /**
   * The sender creates no more stamps up to this one, and accepts writes with these stamps only through
   * anti-entropy, or while it fetches missing keys.
   */
  readonly promise: number;
  /** By keyspace: the greatest stamp up to which the sender may have removed tombstones. */
  readonly floors?: Readonly<Record<string, number>>;
  /** Keyspaces in which the sender still has keys that belong to other replicas. */
  readonly foreign?: readonly string[];
  /** Whether the sender needs new promises, for example to remove tombstones. */
  readonly wants?: true;
  /**
   * By peer: the sender's last anti-entropy pass that ended with equal copies, as the peer's epoch and the
   * stamp up to which both had promised.
   */
  readonly agreed?: Readonly<Record<string, readonly [epoch: string, stamp: number]>>;
}

/** The fields of a heartbeat that report which of the sender's writes the receiver has. */
export type CompleteFields = Pick<Heartbeat, "complete" | "run">;
