/** Reads the results of a batch that must fail. @module */
import { assertRejects } from "@std/assert";
import { type BatchResult, QuartetError } from "../../src/client/library/exports.ts";

export async function resultsOfFailed(batch: Promise<unknown>): Promise<readonly BatchResult[]> {
  return (await assertRejects(() => batch, QuartetError)).results!;
}
