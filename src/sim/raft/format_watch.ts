/** Checks that a replica logs no command that the previous release lacks, until its directory has `BULK_FORMAT`. @module */
import type { Command } from "../../messages/command.ts";
import { BULK_FORMAT } from "../../protocol/format.ts";
import { isComparison } from "../../protocol/request.ts";
import { decodeStored, formatOf } from "../../replica/configuration/stored.ts";
import type { Effect, Event } from "../../replica/core/event.ts";
import { decodeLogRecord } from "../../replica/strong/state/log_record.ts";
import type { Report } from "./stored_group.ts";

export class FormatWatch {
  readonly #report: Report;
  /** The format on disk. */
  #format: number;
  #writing: Uint8Array | undefined;

  constructor(format: number, report: Report) {
    this.#format = format;
    this.#report = report;
  }

  onEvent(event: Event): void {
    if (event.kind === "kept" && event.isKept) this.#format = formatOf(decodeStored(this.#writing!)!);
  }

  onEffect(effect: Effect): void {
    if (effect.kind === "keep") this.#writing = effect.bytes;
    if (effect.kind !== "store" || this.#format >= BULK_FORMAT) return;
    for (const { key, value } of effect.writes) {
      const isLogRecord = key[0] === "r" && key[key.indexOf("\0") + 1] === "l";
      if (!isLogRecord || value.length === 0) continue;
      const bulk = decodeLogRecord(value).entries.find(({ command }) => command && isBulk(command));
      if (bulk === undefined) continue;
      this.#report(
        "a command is stored only after its format",
        `${bulk.command!.op} in format ${this.#format}`,
      );
    }
  }
}

function isBulk(command: Command): boolean {
  if (command.op === "txn" && command.if.some(isComparison)) return true;
  const parts = command.op === "txn" ? [...command.then, ...command.else] : [command];
  return parts.some(({ op }) => op === "put_many" || op === "delete_range");
}
