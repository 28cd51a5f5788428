/** Warns the developer of an application. @module */
import process from "node:process";

export function warn(text: string): void {
  process.emitWarning(text, "QuartetWarning");
}
