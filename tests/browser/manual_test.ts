/** Tests of `/manual` in a real browser. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import type { Page } from "playwright-core";
import { manualTopics } from "../../src/manual/manual.ts";
import { LocalCluster } from "../harness/processes.ts";
import { assertAccessible, browserTest, launch } from "./chromium.ts";

const PHONE = { width: 390, height: 844 };

function isWiderThanScreen(page: Page): Promise<boolean> {
  return page.evaluate("document.documentElement.scrollWidth > innerWidth");
}

browserTest("The manual can be searched and read, on a phone too, and loads nothing from other hosts", async () => {
  await using cluster = await LocalCluster.start({ replicas: 1, http: true });
  const { host, httpPort } = cluster.places[0]!;
  const base = `http://${host}:${httpPort}`;
  const browser = await launch();
  try {
    const page = await browser.newPage({ viewport: { width: 1366, height: 768 } });
    const troubles: string[] = [];
    page.on("request", (request) => void (request.url().startsWith(base) || troubles.push(request.url())));
    page.on("console", (message) => void (message.type() === "error" && troubles.push(message.text())));
    page.on("pageerror", (error) => void troubles.push(error.message));

    await page.goto(`${base}/manual`);
    await page.getByRole("searchbox").fill("exit code 6");
    await page.keyboard.press("Enter");
    await page.locator(".hits").waitFor();
    await assertAccessible(page);
    await page.locator(".hits a").first().click();
    assertMatch(await page.locator(":target").innerText(), /exit code/i);

    await page.getByRole("searchbox").fill("replace a dead node");
    await page.keyboard.press("Enter");
    await page.locator(".hits li:nth-child(-n + 3) a", { hasText: "One machine is lost" }).click();
    assertEquals(await page.locator(":target").innerText(), "One machine is lost");

    await page.locator(".pages").getByRole("link", { name: "Concepts" }).click();
    await page.waitForURL(`${base}/manual/concepts`);
    const second = page.locator(".headings a").nth(1);
    await second.click();
    await second.and(page.locator("[aria-current]")).waitFor();
    assertEquals(await page.locator(":target").innerText(), await second.innerText());
    assert(await page.evaluate("document.images.length > 0 && [...document.images].every((each) => each.naturalWidth)"));
    await assertAccessible(page);

    await page.setViewportSize(PHONE);
    const verb = page.locator(".pages").getByText("keyspace", { exact: true });
    await verb.waitFor({ state: "hidden" });
    await page.getByText("All pages").click();
    await verb.click();
    await page.getByRole("heading", { name: "quartet client keyspace" }).waitFor();
    for (const path of ["", "?q=quorum", "/quartet-client", ...manualTopics().map(({ name }) => `/${name}`)]) {
      await page.goto(`${base}/manual${path}`);
      assert(!await isWiderThanScreen(page), path);
    }
    assertEquals(troubles, []);
  } finally {
    await browser.close();
  }
});
