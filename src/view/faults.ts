/** Formats the active faults and their remaining durations as a table. @module */
import { spanText } from "../base/span_text.ts";
import type { ActiveFault } from "../protocol/fault.ts";
import { printable } from "../base/printable.ts";

/** The faults of one replica. */
export interface FaultView {
  readonly id: string;
  readonly faults?: readonly ActiveFault[];
}

/** The rows of the table of faults, the header first; empty if there are no faults. */
export function faultRows(views: readonly FaultView[]): string[][] {
  const rows = views.flatMap(({ id, faults = [] }) =>
    faults.map((fault) => [printable(id), faultText(fault), spanText(fault.left_ms)])
  );
  return rows.length === 0 ? [] : [["on", "fault", "ends in"], ...rows];
}

/** A fault as text, such as `cut from r3 r4`, `paused` or `clock 30.0 s ahead`. */
export function faultText(fault: ActiveFault): string {
  switch (fault.kind) {
    case "cut": {
      const peers = fault.peers.map(printable).join(" ");
      if (fault.way === "both") return `cut from ${peers}`;
      return fault.way === "to" ? `nothing goes to ${peers}` : `nothing comes from ${peers}`;
    }
    case "delay":
      return `each message ${fault.delay_ms} ms late`;
    case "drop":
      return `${fault.percent} % of messages lost`;
    case "pause":
      return "paused";
    case "skew":
      return `clock ${spanText(Math.abs(fault.skew_ms))} ${fault.skew_ms > 0 ? "ahead" : "behind"}`;
    default:
      // A newer version of quartet may report other kinds of fault.
      return printable(String((fault as { kind: unknown }).kind));
  }
}
