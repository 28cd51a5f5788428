/**
 * Warns of the faults in a scenario that cannot have any effect as written, and of fields that a fault ignores.
 * @module
 */
import { listed } from "../../base/counted.ts";
import { snakeCase } from "../scenario/document.ts";
import { type Fault, type FaultKind, NO_FAULT, type Scenario } from "../scenario/scenario.ts";

type Field = keyof typeof NO_FAULT;

/** The fields that each kind reads, apart from those that say when it begins. */
const FIELDS: Readonly<Record<FaultKind, readonly Field[]>> = {
  kill: ["replicas", "forMs"],
  power: ["replicas", "forMs"],
  wipe: ["replicas", "forMs"],
  rot: ["replicas", "forMs", "seed"],
  copy: ["replicas", "delayMs", "count"],
  restore: ["replicas", "forMs", "count"],
  pause: ["replicas", "forMs"],
  partition: ["replicas", "peers", "forMs"],
  one_way: ["replicas", "peers", "forMs"],
  slow_link: ["replicas", "peers", "forMs", "delayMs"],
  reset: ["replicas", "peers"],
  clock: ["replicas", "skewMs"],
  slow_disk: ["replicas", "forMs", "firstMs", "lastMs"],
  short_writes: ["replicas", "forMs", "perMille"],
  full_disk: ["replicas", "forMs", "bytes", "growthBytes"],
  failed_sync: ["replicas", "count"],
  reconfigure: ["forMs", "change"],
  move: ["replicas", "change"],
  edit: ["replicas", "forMs"],
  sleep: ["replicas", "forMs"],
  handover: ["replicas"],
  stop: ["replicas", "forMs"],
};

/** The name of a fault in messages, such as `[[fault]] number 1 (kill)`. */
export function faultName(index: number, kind: FaultKind): string {
  return `[[fault]] number ${index + 1} (${kind})`;
}

export function faultWarnings(scenario: Scenario): string[] {
  return scenario.faults.flatMap((fault, index) => {
    const name = faultName(index, fault.kind);
    const warnings: string[] = [];
    const ignored = ignoredFields(fault);
    if (ignored.length > 0) {
      warnings.push(
        `${name} ignores ${fieldList(ignored)}; this kind takes ${fieldList(FIELDS[fault.kind])}`,
      );
    }
    const need = unmetNeed(fault, scenario);
    if (need !== undefined) warnings.push(`${name} cannot act: it needs ${need}`);
    return warnings;
  });
}

function fieldList(fields: readonly Field[]): string {
  return listed(fields.map(snakeCase));
}

/**
 * The fields that a fault sets, although its kind does not read them. Fields with their default values are not
 * listed, so that a file may spell out all fields.
 */
function ignoredFields(fault: Fault): Field[] {
  const defaults = { ...NO_FAULT, onPiece: false, onMoment: undefined };
  const used = ["atMs", ...triggerFields(fault), ...FIELDS[fault.kind]];
  // Do not warn of the seed of a wipe: the generator gives each wipe a seed, and a shrunk scenario keeps it.
  if (fault.kind === "wipe") used.push("seed");
  return (Object.keys(defaults) as Field[]).filter((field) =>
    !used.includes(field) && String(fault[field] ?? defaults[field]) !== String(defaults[field])
  );
}

function triggerFields({ onAck, onSync, onPiece, onMoment }: Fault): Field[] {
  if (onAck) return ["onAck", "delayMs"];
  if (onSync) return ["onSync", "delayMs", "count", "replicas"];
  if (onPiece) return ["onPiece", "delayMs", "count", "replicas"];
  return onMoment ? ["onMoment", "delayMs"] : [];
}

function unmetNeed(fault: Fault, { cluster, clocks, faults, disk }: Scenario): string | undefined {
  const { kind, replicas, peers } = fault;
  if (FIELDS[kind].includes("peers") && replicas.length > 0) {
    const hasLink = peers.length > 0
      ? new Set([...replicas, ...peers]).size > 1
      : new Set(replicas).size < cluster.replicas + cluster.spares;
    if (!hasLink) return "a peer that is not in replicas";
  }
  // Accept an amount of 0, such as a delay of 0 ms, if an earlier fault of the same kind has set a higher amount,
  // because this fault then ends the earlier one.
  const isSetSoFar = (hasAmount: (each: Fault) => boolean): boolean =>
    faults.some((each) => each.kind === kind && each.atMs <= fault.atMs && hasAmount(each));
  switch (kind) {
    case "slow_link":
      return isSetSoFar(({ delayMs }) => delayMs > 0) ? undefined : "delay_ms above 0";
    case "slow_disk":
      return isSetSoFar(({ firstMs, lastMs }) => firstMs > 0 || lastMs > 0)
        ? undefined
        : "first_ms or last_ms above 0";
    case "short_writes":
      return isSetSoFar(({ perMille }) => perMille > 0) || disk.shortWritesPerMille > 0
        ? undefined
        : "per_mille above 0";
    case "failed_sync":
      return isSetSoFar(({ count }) => count > 0) ? undefined : "count above 0";
    case "clock":
      return isSetSoFar(({ skewMs }) => skewMs !== 0) || clocks.length > 0
        ? undefined
        : "a skew_ms other than 0";
    case "move": {
      // Accept a move to change 0, the initial configuration, if an earlier fault has changed the
      // configuration.
      const hasChange = faults.some(({ change, atMs }) => change > 0 && atMs <= fault.atMs);
      return hasChange || replicas.length > 0 ? undefined : "change, the number of a [[change]], from 1";
    }
    default:
      return undefined;
  }
}
