/** Warns the developer of an application. @module */
import process from "node:process";

export function warn(text: string): void {
  process.emitWarning(text, "QuartetWarning");
}

const warned = new Set<string>();

/** Warns unless this process has already warned of the subject. */
export function warnOnceOf(subject: string, text: string): void {
  if (warned.has(subject)) return;
  warned.add(subject);
  warn(text);
}

/** Lets a test see each warning again. */
export function forgetWarnings(): void {
  warned.clear();
}
