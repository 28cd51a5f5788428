/** Collects the warnings that the package emits. @module */
import process from "node:process";

export async function warningsOf(body: () => unknown): Promise<string[]> {
  const { emitWarning } = process;
  const warnings: string[] = [];
  process.emitWarning = (text) => void warnings.push(String(text));
  try {
    await body();
  } finally {
    process.emitWarning = emitWarning;
  }
  return warnings;
}
