/**
 * The words of a story. The cluster has the members r1 to r3 and the spare machine r4. Writes and changes apply to both
 * the strong keyspace `ledger` and the eventual keyspace `items`.
 * @module
 */

type Id = `r${1 | 2 | 3 | 4}`;
type Machines = Id | `${Id} ${Id}` | "all";

/** A command of the client. A story goes on if it is refused. */
export type Change =
  | "drop"
  | "purge"
  | "create"
  | `replication ${1 | 2 | 3}`
  | "add r4"
  | `remove ${Id}`
  /** Kills the replica first. */
  | `remove ${Id} --gone`
  | `setting ${string} ${number}`;

export type Step =
  | Change
  /** Goes on while the command runs. */
  | `begin ${Change}`
  /** Waits until the change that has begun has got so many configurations agreed. */
  | `reach configuration ${number}`
  /** Waits for the command that has begun. */
  | "finish"
  /** Puts a few new keys, and then reads `ledger` if it has a leader. */
  | "write"
  /** Deletes the oldest key. */
  | "delete"
  /** Long enough for the replicas to tell each other how far they have come. */
  | "wait"
  /** Copies the directory, without stopping the replica. */
  | `snapshot ${Machines}`
  /** Stops the replica, and gives it its last snapshot, or an empty directory if it has none. */
  | `put back ${Machines}`
  /** Stops the replica, and empties its directory. */
  | `wipe ${Machines}`
  | `kill ${Machines}`
  /** Stops the replica first if it runs. */
  | `start ${Machines}${"" | " --restore" | " --rebuild"}`
  /** The disk refuses every write, until the operator follows the advice. */
  | `fill ${Machines}`
  | "follow the advice";
