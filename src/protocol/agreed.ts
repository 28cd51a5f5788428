/** The agreed configuration, as replicas store it, send it to each other, and show it to clients. @module */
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
  /** The replicas that the partitioner could choose from. */
  on: list(text()),
  /** The replicas in `on` that have left the cluster since the drop. */
  "left?": list(text()),
  /** The kind of the keyspace, such as `strong text` or `byte siblings`. */
  kind: text(),
  /** Set if other replicas may have copies too, because the keyspace was dropped while it moved. */
  "stray?": marker,
  /** Set while the replicas delete the data. */
  "purge?": marker,
});

const AGREED_FIELDS = {
  content: object,
  /** The content before the change. Present only during a move. */
  "former?": object,
  "step?": oneOf(["copy", "hand over"]),
  /**
   * Set in the last part of the step `copy`, when both the old and the new replicas count. This is a flag and not a
   * third value of `step`, because clients of earlier releases would reject an unknown step.
   */
  "joint?": marker,
  /** The `[[replica]]` tables of the members that an interrupted move has not removed yet. */
  "leaving?": list(object),
  /** Replicas that are permanently lost. They are no members, even if the former placement names them. */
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
   * The number of the configuration whose joint step was completed last. Configurations with lower numbers have an
   * outdated placement.
   */
  "settled?": count(),
  /** The last change that was made without a majority, and the number of the configuration on which it was based. */
  "forced?": record({ number: count(), after: count(), by: text() }),
  /** Members that were removed while they were silent, and may come back with writes of their own. */
  "absent?": table(record({ at_ms: count(), member: object })),
  /** The keyspaces with an incomplete restore, each with the name that the client has chosen for that restore. */
  "restores?": table(text()),
  /** The tokens, by name. */
  "tokens?": table(GRANT),
  /** For each change of the secret: the old authority's own certificate, and its certificate for the new one, as PEM. */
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
  /** The replica cannot vote on changes yet. */
  "abstains?": marker,
  /**
   * Only in an answer to a token: the cluster's default keyspace, if `content` omits it because the token may not
   * read it.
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
