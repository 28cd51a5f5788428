/**
 * The agreed configuration, as replicas store it, send it to each other, and show it to clients.
 *
 * A change that assigns keys to other replicas starts a *move*, which has three steps. In `copy`, requests count only
 * the old replicas of a key towards their consistency level. In `joint` they count both the old and the new replicas,
 * and in `hand over` only the new ones.
 * @module
 */
import {
  count,
  flag,
  list,
  marker,
  object,
  oneOf,
  record,
  table,
  text,
  type TypeOf,
  where,
  word,
} from "./shape.ts";

/** What a token allows. Disk and wire format: only append. */
export type Grant = TypeOf<typeof GRANT>;
export const GRANT = record({
  /** SHA-256 of the random part of the token, in hex. */
  hash: text(),
  /** The keyspaces that the token may read, and those that it may write. The right to write includes reading. */
  read: list(text()),
  write: list(text()),
  monitor: flag(),
});

/** The last placement of a dropped keyspace. Disk and wire format: only append. */
export type Dropped = TypeOf<typeof DROPPED>;
export const DROPPED = record({
  partitioner: oneOf(["all", "byte-ordered", "consistent-hash"]),
  replication: count(),
  /** The replicas over which the partitioner distributed the keys. */
  on: list(text()),
  /** The replicas in `on` that have left the cluster since the drop. */
  "left?": list(text()),
  /** The kind of the keyspace, such as `strong text` or `byte siblings`. */
  kind: text(),
  /** Set if the keyspace was dropped during a move, so that keys may also be on replicas outside this placement. */
  "stray?": marker,
  /** Set while the replicas delete the data. */
  "purge?": marker,
});

const AGREED_FIELDS = {
  content: object,
  /** The `content` (the cluster file as JSON) from before the change. Present only during a move. */
  "former?": object,
  "step?": oneOf(["copy", "hand over"]),
  /**
   * Set during the step `joint` of a move, in which requests need their consistency level among both the old and the
   * new replicas of a key. `step` then still says `copy`: this is a flag and not a third value of `step`, because
   * clients of earlier releases would reject an unknown step.
   */
  "joint?": marker,
  /**
   * The `[[replica]]` entries of the members from before an earlier move of keys, if another change has interrupted
   * that move in its last step. Those that the earlier move was to remove stay members until the current move ends.
   */
  "leaving?": list(object),
  /**
   * Replicas that an operator has declared permanently lost. The move does not wait for them, and they are not members,
   * even if `former` lists them.
   */
  "gone?": list(text()),
  /**
   * The keyspaces whose move has ended. A replica may delete the keys of these keyspaces that now belong only
   * to other replicas.
   */
  "moved?": list(text()),
  /**
   * The dropped keyspaces, whose data stays on disk. If such a keyspace is created again, its keys move from
   * their old placement, and its entry stays until the move has ended.
   */
  "dropped?": table(where(DROPPED, ({ replication, on }) => replication >= 1 && replication <= on.length)),
  /**
   * The keyspaces that were dropped and then created again with their old data. Unlike a new keyspace, they do not
   * begin empty, so a data directory that does not know one of them lacks its keys.
   */
  "revived?": list(text()),
  /**
   * For each purged keyspace name: the number of the configuration in which the keyspace was purged. Every member has
   * run that configuration. If a data directory last ran an earlier one, its data under this name belongs to a
   * keyspace that no longer exists.
   */
  "purged?": table(count()),
  /**
   * The number of the last `joint` configuration whose step was completed, so that its move went on to `hand over`.
   * A replica that runs a lower number may meet a consistency level with the former replicas of a key alone, so
   * up-to-date replicas exchange no data with it.
   */
  "settled?": count(),
  /** The last change that was made without a majority, and the number of the configuration on which it was based. */
  "forced?": record({ number: count(), after: count(), by: text() }),
  /**
   * Members that did not answer when they were removed, and so may return with writes that they have not handed over to
   * the others. `at_ms` is the time of the removal, and `member` is the `[[replica]]` table of the member.
   */
  "absent?": table(record({ at_ms: count(), member: object })),
  /**
   * The keyspaces into which `quartet client restore` has begun to write a backup, but has not finished. Each has an id
   * that the command has chosen to recognize its own restore.
   */
  "restores?": table(text()),
  /** The tokens, by name. */
  "tokens?": table(GRANT),
  /**
   * The cluster's certificate authority is derived from the secret, and changes with it. For each remembered change,
   * this list has two certificates as PEM: that of the old authority, and one in which the old authority signs the new
   * one. So clients that trust the old authority can still connect.
   */
  "certificates?": list(text()),
  /** The format version of the configuration. Absent until the first change. */
  "format?": count(),
  /** A random id that distinguishes clusters of the same name. Chosen together with `format`. */
  "identity?": text(),
  /**
   * The members before the first change. Until that change sets `identity`, only this list distinguishes the
   * cluster from another of the same name.
   */
  "founders?": list(text()),
};

/** An agreed configuration. This type is a disk and wire format, so fields may only be added. */
export type Agreed = TypeOf<typeof AGREED>;
export const AGREED = record(AGREED_FIELDS);

/** The fields that a replica adds about itself when it reports the configuration. They are not agreed. */
const OWN_FIELDS = {
  replica: word(),
  /** The number of the configuration, which increases with each change. */
  number: count(),
  /** The number of the configuration that the replica uses. */
  running: count(),
  /** The members that ran an earlier release when this replica last connected to them. */
  "older?": list(text()),
  /** How the cluster file that this replica read at startup differs from `content`. */
  "file_differs?": text(),
  /** The replica has a new data directory and knows only its own cluster file, not yet the agreed configuration. */
  "unjoined?": marker,
  /** The replica does not vote on changes of the configuration yet, because it may have forgotten earlier votes. */
  "abstains?": marker,
  /**
   * The cluster's default keyspace. Present only if the client has an access token that may not read this keyspace, so
   * that `content` omits the keyspace.
   */
  "foreign_default?": text(),
  /** Only in an answer to a token without the right `monitor`: the number of keyspaces that `content` omits. */
  "hidden_keyspaces?": count(),
  /** The reason why the current step of the move is not finished. */
  "waits_for?": text(),
};

/** The answer to a `config` request. It has the tokens and certificates only if the request sets `whole`. */
export type ConfigStatus = TypeOf<typeof CONFIG_STATUS>;
export const CONFIG_STATUS = record({ ...OWN_FIELDS, ...AGREED_FIELDS });

/** The agreed part of a status, without the replica's own fields. Unknown fields from a later release are kept. */
export function agreedIn(status: ConfigStatus): Agreed {
  const isOwn = (name: string): boolean =>
    Object.hasOwn(OWN_FIELDS, name) || Object.hasOwn(OWN_FIELDS, `${name}?`);
  return Object.fromEntries(Object.entries(status).filter(([name]) => !isOwn(name))) as Agreed;
}
