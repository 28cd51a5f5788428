/** Checks the replies that describe a replica: its status, its configuration and its repairs. @module */
import { MEMBERS_MAX } from "../../protocol/limits.ts";
import type { ConfigStatus, RepairedPeer } from "../../protocol/reply.ts";
import { count, list, record, word } from "../../protocol/shape.ts";
import { STATUS, type Status } from "../../protocol/status.ts";
import { isDigest } from "../hello.ts";
import { isActiveFaultList } from "./fault.ts";
import { isCount, isFields, isName, isNameList, isOptional, isPlain, isString, isWireKey } from "./fields.ts";

/** Whether `value` is the answer to `config`. */
export function isConfigStatus(value: unknown): value is ConfigStatus {
  return isFields(value) && isName(value.replica) && isCount(value.number) && isCount(value.running) &&
    isFields(value.content) && isOptional(value.former, isFields) &&
    isOptional(value.step, (step) => step === "copy" || step === "hand over") &&
    isOptional(value.gone, isNameList) && isOptional(value.moved, isNameList) &&
    isOptional(value.dropped, isFields) && isOptional(value.restores, isFields) &&
    isOptional(value.waits_for, isString);
}

/** Whether `value` is the answer to `status`. */
export function isStatus(value: unknown): value is Status {
  return STATUS.is(value) && isOptional(value.digest, isDigest) &&
    isOptional(value.faults, isActiveFaultList);
}

const REPAIR_ENDS: readonly unknown[] = [
  "agreed",
  "compared",
  "unmended",
  "failed",
  "busy",
] satisfies RepairedPeer["end"][];

const CELLS = list(record({ keyspace: word(), begin: count(), end: count() }));

/** Whether `value` is the list of peers in the answer to `repair`. */
export function isRepairedList(value: unknown): value is readonly RepairedPeer[] {
  return Array.isArray(value) && value.length <= MEMBERS_MAX &&
    value.every((peer) =>
      isFields(peer) && isPlain(peer.id) && REPAIR_ENDS.includes(peer.end) &&
      isOptional(peer.reason, isString) &&
      isCount(peer.differing) && isCount(peer.sent) && isCount(peer.received) && isCount(peer.bytes) &&
      isOptional(peer.cells, CELLS.is) && Array.isArray(peer.keys) &&
      peer.keys.every((named: unknown) => isFields(named) && isName(named.keyspace) && isWireKey(named.key))
    );
}
