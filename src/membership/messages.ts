/** The heartbeat messages that members exchange. Wire format: only append. @module */

/**
 * A heartbeat, sent for example on a new link and when the failure detector asks for one. The peer answers
 * with `heartbeat_ack`, unless the peer is still starting. Only a heartbeat can have `unreached`, and only an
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
   * The sender's directory may lack data. For example, the directory is new, was wiped, must store more keys
   * than before, or missed a collection of tombstones. The sender's answers then do not count towards any
   * level in eventual keyspaces (HAZARD H7).
   */
  readonly recovering: boolean;
  /**
   * At startup, the sender had a stored layout that did not date from the cluster's bootstrap, or was out of
   * date. A new replica may therefore lack data that the other replicas have.
   */
  readonly settled?: true;
  /**
   * States that the receiver has on disk every write that the sender created for the receiver's keys in
   * eventual keyspaces with a stamp in (`after`, `until`], or a newer version. Valid only while the
   * receiver's directory epoch equals `epoch` (HAZARD H12).
   */
  readonly complete?: { readonly epoch: string; readonly after: number; readonly until: number };
  /**
   * A stamp lower than that of any write the sender has created since startup. Absent until the sender has
   * restarted with the same directory.
   */
  readonly run?: number;
  /**
   * The sender's report for tombstone collection. Absent if no keyspace collects tombstones, or while the
   * sender does not know its `promise` stamp.
   */
  readonly collection?: CollectionAccount;
  /**
   * The newest heartbeat counts that the sender knows (`gossip.ts`). Absent in clusters of up to four
   * members.
   */
  readonly lives?: Lives;
  /** Members that the sender cannot reach. The receiver is asked which of them it can reach. */
  readonly unreached?: readonly string[];
  /** The answer to `unreached`: the listed members that the responder can reach. */
  readonly reached?: readonly string[];
}

/**
 * The newest heartbeat count of each member in `ids`, and its age in milliseconds.
 * Invariant: all three lists have the same length.
 */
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
   * The sender promises to create no more stamps at or below this stamp. The sender accepts writes with such
   * stamps only through anti-entropy, or while fetching missing keys.
   */
  readonly promise: number;
  /** By keyspace: the greatest stamp up to which the sender may have removed tombstones. */
  readonly floors?: Readonly<Record<string, number>>;
  /** Keyspaces in which the sender still has keys that belong to other replicas. */
  readonly foreign?: readonly string[];
  /** Whether the sender needs its peers to advance their `promise`, for example to remove tombstones. */
  readonly wants?: true;
  /**
   * By peer: the sender's last anti-entropy pass that left both replicas with equal data. Holds the peer's
   * epoch and the lower of the two `promise` stamps.
   */
  readonly agreed?: Readonly<Record<string, readonly [epoch: string, stamp: number]>>;
}

/** The fields of a heartbeat that report which of the sender's writes the receiver has. */
export type CompleteFields = Pick<Heartbeat, "complete" | "run">;
