/**
 * Compares each replica's clock with the median of all clocks, as `status` does. If there is only one other
 * replica, compares the two clocks directly.
 * @module
 */
import { spanText } from "../../base/span_text.ts";
import { referenceClockMs } from "../../replica/core/clock_watch.ts";
import { FAIL_EXIT, failing, type Finding, fine, warning } from "./finding.ts";

/** The largest clock difference that is not reported as a problem. */
const SKEW_MS_TOLERATED = 1000;

/** The clock of another replica. */
export interface PeerClock {
  readonly id: string;
  /** The wall clock of the peer minus the local wall clock. */
  readonly aheadMs: number;
}

const NTP = "with NTP, for example timedatectl set-ntp true";

/** Findings about the local clock, and about each peer whose clock differs too much from the median. */
export function clockFindings(clocks: readonly PeerClock[], skewMaxMs: number): Finding[] {
  if (clocks.length === 0) return [];
  const names = clocks.map(({ id }) => id).join(" ");
  const reference = referenceClockMs(clocks.map(({ aheadMs }) => aheadMs));
  const lead = 0 - reference;
  const findings = [ownFinding(lead, names, { skewMaxMs, isAlone: clocks.length === 1 })];
  for (const { id, aheadMs } of clocks) {
    const off = aheadMs - reference;
    if (Math.abs(off) <= SKEW_MS_TOLERATED) continue;
    findings.push(
      warning("clock", `the clock of ${id} is ${offText(off)} the others`, `synchronize ${id} ${NTP}`),
    );
  }
  return findings;
}

function ownFinding(
  lead: number,
  names: string,
  { skewMaxMs, isAlone }: { skewMaxMs: number; isAlone: boolean },
): Finding {
  const others = isAlone ? names : `the median of ${names} and this machine`;
  if (Math.abs(lead) <= SKEW_MS_TOLERATED) {
    return fine("clock", `within ${SKEW_MS_TOLERATED} ms of ${others}`);
  }
  const text = `the clock of this machine is ${offText(lead)} ${others}`;
  const mend = `synchronize ${isAlone ? "both machines" : "this machine"} ${NTP}`;
  if (Math.abs(lead) <= skewMaxMs) return warning("clock", text, mend);
  return failing("clock", `${text}, more than clock_skew_max_ms (${skewMaxMs})`, mend, FAIL_EXIT.passes);
}

function offText(offMs: number): string {
  return `${spanText(Math.abs(offMs))} ${offMs > 0 ? "ahead of" : "behind"}`;
}
