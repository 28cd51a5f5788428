/** Checks that a replica logs a command only when its directory has the data format of that command. @module */
import type { Command } from "../../messages/command.ts";
import { FORMAT } from "../../protocol/format.ts";
import { isComparison } from "../../protocol/request.ts";
import { decodeStored } from "../../replica/configuration/stored.ts";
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
    if (event.kind !== "kept" || !event.isKept) return;
    // Do not use `formatOf`, which would raise the format of a replica of the previous release to the base.
    const { format = 5, vote } = decodeStored(this.#writing!)!;
    this.#format = Math.max(format, vote.chosen.value.format ?? 5);
  }

  onEffect(effect: Effect): void {
    if (effect.kind === "keep") this.#writing = effect.bytes;
    if (effect.kind !== "store" || this.#format >= FORMAT) return;
    for (const { key, value } of effect.writes) {
      const isLogRecord = key[0] === "r" && key[key.indexOf("\0") + 1] === "l";
      if (!isLogRecord || value.length === 0) continue;
      const early = decodeLogRecord(value).entries.find(({ command }) =>
        command && formatFor(command) > this.#format
      );
      if (early === undefined) continue;
      this.#report(
        "a command is stored only after its format",
        `${early.command!.op} in format ${this.#format}`,
      );
    }
  }
}

/** The first data format that has this command, or 5 for all earlier ones. */
function formatFor(command: Command): number {
  const compares = command.op === "txn" && command.if.some(isComparison);
  const parts = command.op === "txn" ? [...command.then, ...command.else] : [command];
  const isPacked = "text" in command;
  const hasTimedIncrement = parts.some((part) => part.op === "increment" && part.expires !== undefined);
  if (isPacked || hasTimedIncrement || command.op === "delete_many") return 7;
  const isBulk = parts.some(({ op }) => op === "put_many" || op === "delete_range");
  return compares || isBulk ? 6 : 5;
}
