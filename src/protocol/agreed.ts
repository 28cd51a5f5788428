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
  /** Keyspaces. `write` includes `read`. */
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
  /** Set in the last part of the step `copy`. It is no step of its own, because earlier clients would reject that. */
  "joint?": marker,
  /** The tables of members that an interrupted move has not removed yet. */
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
  /** The keyspaces that got their old data back, so that a directory that does not know them lacks keys. */
  "revived?": list(text()),
  /**
   * For each name that was purged: the configuration in which that happened, and which every member has run. What a
   * directory from before has under that name belongs to a keyspace that no longer exists.
   */
  "purged?": table(count()),
  /** The number of the last joint step that was completed. Lower numbers have an outdated placement. */
  "settled?": count(),
  /** The last change that was made without a majority, and the number on which it was based. */
  "forced?": record({ number: count(), after: count(), by: text() }),
  /** Members that were removed while they were silent, and may come back with writes of their own. */
  "absent?": table(record({ at_ms: count(), member: object })),
  /** The keyspaces with an incomplete restore, each with a name that the client has chosen for it. */
  "restores?": table(text()),
  /** The tokens, by name. */
  "tokens?": table(GRANT),
  /** For each change of the secret: the old authority's own certificate, and its certificate for the new one, as PEM. */
  "certificates?": list(text()),
  /** Absent until the first change. */
  "format?": count(),
  /** Random, and chosen together with `format`. */
  "identity?": text(),
  /** The members before the first change. Until then they are all that tells a cluster from another of its name. */
  "founders?": list(text()),
};

/** An agreed configuration. This type is a disk and wire format, so fields may only be added. */
export type Agreed = TypeOf<typeof AGREED>;
export const AGREED = record(AGREED_FIELDS);

/** What a replica says about itself beside the configuration. */
const OWN_FIELDS = {
  replica: word(),
  /** The number of the configuration, which increases with each change. */
  number: count(),
  /** The number of the configuration that the replica uses. */
  running: count(),
  /** The members that ran an earlier release when this replica last connected to them. */
  "older?": list(text()),
  /** What the cluster file of this replica had at its start that differs from `content`. */
  "file_differs?": text(),
  /** The replica has a new directory, and has not met enough members to know whether its file is right. */
  "unjoined?": marker,
  /** The replica cannot vote on changes yet. */
  "abstains?": marker,
  /** For a token: the default keyspace of the cluster, if the token has no right for it, so that `content` lacks it. */
  "foreign_default?": text(),
  /** For a token without `monitor`: the number of keyspaces that `content` lacks. */
  "hidden_keyspaces?": count(),
  /** The reason why the current step of the move is not finished. */
  "waits_for?": text(),
};

/** The answer to `config`. It has tokens and certificates only with `whole`. */
export type ConfigStatus = TypeOf<typeof CONFIG_STATUS>;
export const CONFIG_STATUS = record({ ...OWN_FIELDS, ...AGREED_FIELDS });

/** Leaves out what the replica says about itself. Fields of a later release stay. */
export function agreedIn(status: ConfigStatus): Agreed {
  const isOwn = (name: string): boolean =>
    Object.hasOwn(OWN_FIELDS, name) || Object.hasOwn(OWN_FIELDS, `${name}?`);
  return Object.fromEntries(Object.entries(status).filter(([name]) => !isOwn(name))) as Agreed;
}
