/** Defines tests that need chromium: the one in PATH, or the program that `CHROMIUM` names. @module */
import { assertEquals } from "@std/assert";
import { findProgram, requiredInCi } from "../harness/abilities.ts";
import type { AxeResults } from "axe-core";
import type { Browser, Page } from "playwright-core";

const PATH = Deno.env.get("CHROMIUM") ?? await findProgram("chromium") ?? "";

/** Closing the browser leaves timers and pipes of the library behind. */
export function browserTest(name: string, fn: () => Promise<void>): void {
  const why = PATH === "" ? "there is no chromium here" : undefined;
  Deno.test({ ...requiredInCi(why, name), sanitizeOps: false, sanitizeResources: false, fn });
}

/** Fails if axe-core finds a serious problem, in the light or the dark colors. */
export async function assertAccessible(page: Page): Promise<void> {
  const { default: axe } = await import("axe-core");
  await page.evaluate(axe.source);
  for (const colorScheme of ["dark", "light"] as const) {
    await page.emulateMedia({ colorScheme });
    const { violations } = await page.evaluate<Pick<AxeResults, "violations">>(
      `axe.run({ resultTypes: ["violations"], rules: { "label-content-name-mismatch": { enabled: true } } })`,
    );
    const serious = violations.filter(({ impact }) => impact === "serious" || impact === "critical");
    assertEquals(serious.flatMap(({ nodes }) => nodes.map((node) => `${node.html}: ${node.failureSummary}`)), []);
  }
}

export async function launch(): Promise<Browser> {
  const { chromium } = await import("playwright-core");
  return await chromium.launch({ executablePath: PATH });
}
