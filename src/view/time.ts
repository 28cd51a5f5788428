/** Formats times, ages and durations as human-readable text, in the local time zone. @module */

/** Times up to this far ahead of this machine's clock are shown as `now`: clocks always differ a little. */
const AHEAD_MS_TOLERATED = 50;

/** Formats a time such as `12:03:04.123`. Any date other than today's is prepended. */
export function momentText(wallMs: number, nowMs: number): string {
  const moment = new Date(wallMs);
  const time = `${two(moment.getHours())}:${two(moment.getMinutes())}:${two(moment.getSeconds())}.${
    String(moment.getMilliseconds()).padStart(3, "0")
  }`;
  const date = dateText(moment);
  return date === dateText(new Date(nowMs)) ? time : `${date} ${time}`;
}

/** An age such as `3 s ago` or `now`, or `2 s ahead of this clock` if the clocks differ. */
export function ageText(wallMs: number, nowMs: number): string {
  const ageMs = nowMs - wallMs;
  if (ageMs < -AHEAD_MS_TOLERATED) return `${durationText(-ageMs)} ahead of this clock`;
  return ageMs < 1 ? "now" : `${durationText(ageMs)} ago`;
}

/** An expiry time such as `expires 12:03:04.123 (in 58 s)` or `expired 12:03:04.123 (3 s ago)`. */
export function expiryText(expiresMs: number, nowMs: number): string {
  const leftMs = expiresMs - nowMs;
  const moment = momentText(expiresMs, nowMs);
  return leftMs > 0
    ? `expires ${moment} (in ${durationText(leftMs)})`
    : `expired ${moment} (${durationText(-leftMs)} ago)`;
}

/** A duration, rounded down: `120 ms`, `12 s`, `5 min`, `3 h`, `2 d`. */
export function durationText(durationMs: number): string {
  if (durationMs < 1000) return `${Math.floor(durationMs)} ms`;
  if (durationMs < 60_000) return `${Math.floor(durationMs / 1000)} s`;
  if (durationMs < 3_600_000) return `${Math.floor(durationMs / 60_000)} min`;
  if (durationMs < 2 * 86_400_000) return `${Math.floor(durationMs / 3_600_000)} h`;
  return `${Math.floor(durationMs / 86_400_000)} d`;
}

function dateText(moment: Date): string {
  return `${moment.getFullYear()}-${two(moment.getMonth() + 1)}-${two(moment.getDate())}`;
}

function two(count: number): string {
  return String(count).padStart(2, "0");
}
