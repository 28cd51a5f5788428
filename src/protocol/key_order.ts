/** The order in which scans list keys. @module */
import type { WireKey } from "./request.ts";

/** Orders byte keys by number, and text keys by their bytes in UTF-8. */
export function compareKeys(a: WireKey, b: WireKey): number {
  if (typeof a === "number" || typeof b === "number") return Number(a) - Number(b);
  for (let at = 0; at < a.length && at < b.length; at++) {
    if (a.charCodeAt(at) !== b.charCodeAt(at)) return a.codePointAt(at)! - b.codePointAt(at)!;
  }
  return a.length - b.length;
}
