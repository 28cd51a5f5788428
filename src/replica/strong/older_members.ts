/**
 * Withholds log entries and snapshots from members whose quartet version is too old to understand them.
 * During a rolling upgrade, each member receives this content after being upgraded.
 * @module
 */
import { mark } from "../../base/mark.ts";
import type { Append, MemberName } from "../../consensus/messages.ts";
import { TRANSACTIONS_VERSION } from "../../protocol/limits.ts";
import type { Core } from "../core/core.ts";
import type { Command } from "../messages/command.ts";
import { type GroupBody, signOfLife, type SnapshotPart } from "../messages/group.ts";
import { replicaOf } from "./members.ts";

/** A message and its receivers. */
interface Part {
  readonly to: readonly MemberName[];
  readonly body: GroupBody;
}

/**
 * Splits a message by receiver: members that cannot understand its content get a heartbeat instead. Why:
 * without a heartbeat, these members would consider the leader dead.
 */
export function partsFor({ peers }: Pick<Core, "peers">, to: readonly MemberName[], body: GroupBody): Part[] {
  const older = peers.olderThan(TRANSACTIONS_VERSION, to.map(replicaOf));
  if (older.length === 0 || !hasNewContent(body)) return [{ to, body }];
  mark("older members: content withheld from a member that does not know it");
  const isOlder = (name: MemberName): boolean => older.includes(replicaOf(name));
  const newer = to.filter((name) => !isOlder(name));
  const heartbeat = { to: to.filter(isOlder), body: signOfLife(body) };
  return newer.length === 0 ? [heartbeat] : [{ to: newer, body }, heartbeat];
}

function hasNewContent(body: GroupBody): body is Append<Command> | SnapshotPart {
  if (body.kind === "append") {
    return body.entries.some(({ command }) => command !== undefined && isNew(command));
  }
  if (body.kind !== "snapshot") return false;
  return body.values.some(([, , , , expires]) => expires !== undefined) ||
    body.clients.some((record) =>
      "outcome" in record && (record.outcome.kind === "transacted" || record.outcome.kind === "obstructed")
    );
}

function isNew(command: Command): boolean {
  return command.op === "txn" || command.op === "expire" ||
    command.op === "write" && command.expires !== undefined;
}
