/** The heartbeat messages that members exchange. Wire format: only append. @module */

/**
 * A heartbeat, sent for example on a new link and when the failure detector asks for one. The peer answers
 * with `heartbeat_ack`, unless the peer is still starting. Only a heartbeat can have `unreached`, and only an
 * answer can have `reached`. Another message may carry a `heartbeat_ack` that nobody has asked for.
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
   * The receiver's position in the sender's feed (`until`), and the end of its last gap there (`after`). The
   * receiver has on disk every write of the feed in (`after`, `until`], or a newer version. Valid only while
   * the receiver's directory epoch equals `epoch` (HAZARD H12).
   */
  readonly complete?: { readonly epoch: string; readonly after: number; readonly until: number };
  /**
   * A stamp lower than that of any write the sender has created since startup. Absent until the sender has
   * restarted with the same directory.
   */
  readonly run?: number;
  /**
   * The sender's floors. Absent if no keyspace collects tombstones, or while the sender has no floors yet.
   */
  readonly collection?: FloorReport;
  /**
   * The newest heartbeat counts that the sender knows (`gossip.ts`). Absent in clusters of up to four
   * members.
   */
  readonly lives?: Lives;
  /** See `round_trip.ts`. */
  readonly times?: readonly number[];
  /** What the sender's directory has reached on disk. Absent until the sender has stored a start. */
  readonly start?: Start;
  /** The last `start` that the sender has accepted from the receiver (HAZARD H32). */
  readonly known_start?: Start;
  /** The token of a `known_start` that the sender has checked, and that is not from its present start. */
  readonly checked?: number;
  /** Why the sender does not count or vote, and what to do about it. */
  readonly reason?: string;
  /** Absent if the sender runs with a fixed configuration, as in tests. */
  readonly configuration?: ConfigurationReport;
  /** Members that the sender cannot reach. The receiver is asked which of them it can reach. */
  readonly unreached?: readonly string[];
  /** The answer to `unreached`: the listed members that the responder can reach. */
  readonly reached?: readonly string[];
}

/** Where the sender stands with the configuration; see `replica/configuration/`. */
export interface ConfigurationReport {
  /** The newest configuration on its disk, with the fields `identity` and `settled`. */
  readonly number: number;
  readonly identity?: string | undefined;
  readonly settled?: number | undefined;
  /** The number of the configuration that it uses. */
  readonly running: number;
  /** During a move: it has finished the writes that it began under earlier configurations. */
  readonly drained?: true;
  /** During a move: why it has not done its part of the step. */
  readonly waits?: string;
  /** Hashes of the content that its edited file asks for: with all edits, and with those that place keys. */
  readonly edit?: string;
  readonly wish?: string;
  /** The strong keyspaces that have moved away, and whose copies it keeps until their new replicas confirm that. */
  readonly keeps?: readonly string[];
  /** Its table in a cluster file, if it was removed without a chance to hand over its keys, and asks for one. */
  readonly orphan?: Readonly<Record<string, unknown>>;
  /** While others wait for it: the groups that work without their former replicas, by keyspace. */
  readonly groups?: Readonly<Record<string, GroupName>>;
  /** The size of its largest entry, if that rules out some values of `segment_bytes`. */
  readonly entry_bytes?: number;
  /** It has a secret, but no usable certificate. */
  readonly no_tls?: true;
  /** It has no vote on the next configuration. */
  readonly abstains?: true;
}

/** The id of a Raft group, and its last forced recovery. */
export type GroupName = readonly [id: string, generation: number];

/** A point in the life of a data directory; see `replica/directory/lineage.ts`. */
export interface Start {
  readonly epoch: string;
  /** Rises with each start. */
  readonly number: number;
  /** Random, so that two starts from copies of one directory differ. */
  readonly token: number;
  /** The ceiling of the clock on disk, which rises while the replica stores writes. */
  readonly ceiling: number;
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

/** One member's report on its floors (`replica/feed/floors.ts`). */
export interface FloorReport {
  /** Identifies the sender's view. A receiver with another view does not raise its floors. */
  readonly layout: string;
  /**
   * The sender's lowest position. The sender refuses frames up to this stamp, and creates only greater ones.
   */
  readonly promise: number;
  /** By keyspace: the greatest stamp up to which the sender may have removed tombstones. */
  readonly floors?: Readonly<Record<string, number>>;
  /** By keyspace: the sender's floor. Absent while no member waits for higher floors. */
  readonly own?: Readonly<Record<string, number>>;
  /** The sender's clock when its view began. Only anti-entropy raises a floor over this stamp. */
  readonly doubt?: number;
  /** Keyspaces in which the sender still has keys that belong to other replicas. */
  readonly foreign?: readonly string[];
  /** Whether the sender waits for higher floors, for example to remove tombstones. */
  readonly wants?: true;
}

/** The fields of a heartbeat that concern the past of the two directories. */
export type LineageFields = Pick<Heartbeat, "start" | "known_start" | "checked">;

/** The fields of a heartbeat that report which of the sender's writes the receiver has. */
export type CompleteFields = Pick<Heartbeat, "complete" | "run">;
