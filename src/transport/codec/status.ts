/** Checks the replies that describe a replica: its status, its configuration and its repairs. @module */
import { MEMBERS_MAX } from "../../protocol/limits.ts";
import type {
  ConfigStatus,
  GroupStatus,
  MachineStatus,
  PeerStatus,
  RepairedPeer,
  Status,
  StorageStatus,
} from "../../protocol/reply.ts";
import { isDigest } from "../hello.ts";
import { isActiveFaultList } from "./fault.ts";
import {
  isCount,
  isFields,
  isName,
  isNameList,
  isNumber,
  isOptional,
  isPlain,
  isString,
  isWireKey,
} from "./fields.ts";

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
  return isFields(value) && isPlain(value.id) && isName(value.cluster) && isPlain(value.epoch) &&
    typeof value.version === "string" && isOptional(value.commit, isString) &&
    isOptional(value.reason, isString) &&
    typeof value.ready === "boolean" &&
    typeof value.recovering === "boolean" && typeof value.disk_full === "boolean" &&
    typeof value.uptime_ms === "number" && isOptional(value.wall_ms, isNumber) &&
    isOptional(value.digest, isDigest) &&
    isOptional(value.machine, isMachineStatus) && isOptional(value.security, isSecurityStatus) &&
    isOptional(value.storage, isStorageStatus) &&
    isOptional(value.warnings, isWarningList) &&
    isOptional(value.faults, isActiveFaultList) && Array.isArray(value.peers) &&
    value.peers.every(isPeerStatus) &&
    isOptional(value.tombstones, isTombstoneList) &&
    isOptional(value.groups, isGroupList) &&
    isOptional(value.requests, isRequestList) &&
    isFields(value.counters) && Object.values(value.counters).every((count) => typeof count === "number");
}

function isSecurityStatus(value: unknown): value is Status["security"] {
  if (!isFields(value) || !isName(value.tls) || !isCount(value.plain)) return false;
  const { problem = "", old_secret = [] } = value;
  return isString(problem) && Array.isArray(old_secret) && old_secret.every(isString);
}

function isRequestList(value: unknown): value is Status["requests"] {
  return Array.isArray(value) &&
    value.every((each) =>
      isFields(each) && isName(each.keyspace) && isCount(each.ok) && isCount(each.failed) &&
      Array.isArray(each.times) && each.times.every(isCount)
    );
}

function isWarningList(value: unknown): value is Status["warnings"] {
  return Array.isArray(value) &&
    value.every((each) => isFields(each) && isPlain(each.name) && typeof each.text === "string");
}

function isMachineStatus(value: unknown): value is MachineStatus {
  return isFields(value) && isCount(value.memory_bytes) && isCount(value.heap_bytes) &&
    isCount(value.data_bytes) && isCount(value.segments) &&
    isOptional(value.disk_bytes, isCount) &&
    isOptional(value.disk_free_bytes, isCount) &&
    isOptional(value.memory_limit_bytes, isCount) &&
    isOptional(value.heap_limit_bytes, isCount);
}

function isStorageStatus(value: unknown): value is StorageStatus {
  return isFields(value) && Array.isArray(value.levels) &&
    value.levels.every((level) => isFields(level) && isCount(level.tables) && isCount(level.bytes)) &&
    isCount(value.memory_bytes) && isCount(value.debt_bytes) && typeof value.stalled === "boolean" &&
    isCount(value.flushes) && isCount(value.compactions) && isCount(value.stalls) &&
    isCount(value.written_bytes) && isOptional(value.entry_bytes_max, isCount) &&
    isOptional(value.write_amplification, isNumber) &&
    isOptional(value.space_amplification, isNumber);
}

function isPeerStatus(value: unknown): value is PeerStatus {
  return isFields(value) && isPlain(value.id) && isPlain(value.address) &&
    typeof value.alive === "boolean" && typeof value.recovering === "boolean" && isCount(value.hints) &&
    isCount(value.hint_bytes) && isOptional(value.changed_ms_ago, isNumber) &&
    isOptional(value.reached_by, isNameList) && isOptional(value.heard_ms_ago, isNumber) &&
    isOptional(value.clock_offset_ms, isNumber) && isOptional(value.agreed_ms_ago, isNumber) &&
    isOptional(value.differed, isCount) &&
    (value.compared === undefined || value.compared === "some" || value.compared === "none") &&
    isOptional(value.complete_told, isCount) &&
    isOptional(value.complete_heard, isCount) &&
    isOptional(value.repair, isRepairProgress);
}

function isTombstoneList(value: unknown): value is Status["tombstones"] {
  return Array.isArray(value) &&
    value.every((each) =>
      isFields(each) && isName(each.keyspace) && isCount(each.held) && isCount(each.collected) &&
      isOptional(each.proven_wall_ms, isNumber) && isNameList(each.held_back_by)
    );
}

function isRepairProgress(value: unknown): value is PeerStatus["repair"] {
  return isFields(value) && isName(value.keyspace) && isCount(value.moved) && isCount(value.left);
}

const REPAIR_ENDS: readonly unknown[] = [
  "agreed",
  "compared",
  "unmended",
  "failed",
  "busy",
] satisfies RepairedPeer["end"][];

/** Whether `value` is the list of peers in the answer to `repair`. */
export function isRepairedList(value: unknown): value is readonly RepairedPeer[] {
  return Array.isArray(value) && value.length <= MEMBERS_MAX &&
    value.every((peer) =>
      isFields(peer) && isPlain(peer.id) && REPAIR_ENDS.includes(peer.end) &&
      isOptional(peer.reason, isString) &&
      isCount(peer.differing) && isCount(peer.sent) && isCount(peer.received) && isCount(peer.bytes) &&
      Array.isArray(peer.keys) &&
      peer.keys.every((named: unknown) => isFields(named) && isName(named.keyspace) && isWireKey(named.key))
    );
}

const ROLES: readonly unknown[] = [
  "outside",
  "follower",
  "pre_candidate",
  "candidate",
  "leader",
] satisfies GroupStatus["role"][];

function isGroupList(value: unknown): value is readonly GroupStatus[] {
  return Array.isArray(value) &&
    value.every((group) =>
      isFields(group) && isName(group.keyspace) && ROLES.includes(group.role) &&
      typeof group.voter === "boolean" &&
      isOptional(group.leader, isString) &&
      [group.term, group.commit, group.applied, group.last, group.log].every(isCount) &&
      Array.isArray(group.members) && group.members.every((member: unknown) =>
        isFields(member) && isPlain(member.id) && isOptional(member.match, isNumber) &&
        isOptional(member.heard_ms_ago, isNumber)
      ) &&
      (group.elected === undefined ||
        isFields(group.elected) && isPlain(group.elected.leader) && isCount(group.elected.term) &&
          isOptional(group.elected.cause, isString)) &&
      isOptional(group.waits_for, isNameList)
    );
}
