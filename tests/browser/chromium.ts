/** Defines tests that need chromium: the one in PATH, or the program that `CHROMIUM` names. @module */
import { findProgram, requiredInCi } from "../harness/abilities.ts";
import type { Browser } from "playwright-core";

const PATH = Deno.env.get("CHROMIUM") ?? await findProgram("chromium") ?? "";

/** Closing the browser leaves timers and pipes of the library behind. */
export function browserTest(name: string, fn: () => Promise<void>): void {
  const why = PATH === "" ? "there is no chromium here" : undefined;
  Deno.test({ ...requiredInCi(why, name), sanitizeOps: false, sanitizeResources: false, fn });
}

export async function launch(): Promise<Browser> {
  const { chromium } = await import("playwright-core");
  return await chromium.launch({ executablePath: PATH });
}
