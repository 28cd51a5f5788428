/** Formats a table of each replica's version, clock, memory, data size and free disk space. @module */
import { counted } from "../base/counted.ts";
import { buildText } from "../base/quartet_version.ts";
import { spanText } from "../base/span_text.ts";
import type { Status } from "../protocol/status.ts";
import { referenceClockMs } from "../replica/core/clock_watch.ts";
import { printable } from "../base/printable.ts";

/** A clock that is off by less than this is shown as ok. */
const CLOCK_OFF_MS = 1000;

/** The index of the clock column. */
export const CLOCK_COLUMN = 2;

/** Rows of the table, the header first; empty if no replica answered. */
export function machineRows(statuses: readonly Status[]): string[][] {
  if (statuses.length === 0) return [];
  return [
    ["on", "version", "clock", "memory", "data", "disk free"],
    ...statuses.map((status) => [
      status.id,
      printable(buildText(status.version, status.commit)),
      clockText(clockLeadMs(status)),
      bytesText(status.machine?.memory_bytes),
      dataText(status),
      bytesText(status.machine?.disk_free_bytes),
    ]),
  ];
}

/**
 * Milliseconds by which the replica's clock is ahead of the reference clock; see `referenceClockMs`. Negative
 * if the replica's clock is behind; undefined if no live peer's clock is known.
 */
export function clockLeadMs({ peers }: Status): number | undefined {
  const offsets = peers.flatMap(({ alive, clock_offset_ms }) =>
    alive && clock_offset_ms !== undefined ? [clock_offset_ms] : []
  );
  // Subtracts from 0. Why: a unary minus would turn 0 into -0.
  return offsets.length === 0 ? undefined : 0 - referenceClockMs(offsets);
}

/** The state of a clock: `ok`, how far the clock is ahead or behind, or `?` if unknown. */
export function clockText(leadMs: number | undefined): string {
  if (leadMs === undefined) return "?";
  if (Math.abs(leadMs) < CLOCK_OFF_MS) return "ok";
  return `${spanText(Math.abs(leadMs))} ${leadMs > 0 ? "ahead" : "behind"}`;
}

/** A number of bytes, such as `950 kB`, `16.8 MB` or `84.8 GB`; `?` if unknown. */
export function bytesText(bytes: number | undefined): string {
  if (bytes === undefined) return "?";
  const units = ["B", "kB", "MB", "GB", "TB"];
  let unit = 0;
  let count = bytes;
  for (; count >= 999.5 && unit < units.length - 1; unit++) count /= 1000;
  return `${unit > 0 && count < 99.95 ? count.toFixed(1) : Math.round(count)} ${units[unit]}`;
}

function dataText({ machine, storage }: Status): string {
  if (machine === undefined) return "?";
  const parts = [bytesText(machine.data_bytes), counted(machine.segments, "segment")];
  if (storage !== undefined) {
    parts.push(counted(storage.levels.reduce((sum, { tables }) => sum + tables, 0), "table"));
  }
  return parts.join(", ");
}
