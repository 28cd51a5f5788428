/** Tests of the dashboard in a real browser. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import type { Browser, Page } from "playwright-core";
import { LocalCluster } from "../harness/processes.ts";
import { browserTest, launch } from "./chromium.ts";

const KEYSPACES = {
  main: { keys: "byte" },
  items: { keys: "text" },
  ledger: { mode: "strong", keys: "text" },
};
const SECRET = "9f8e7d6c correct horse battery";

/** Opens the dashboard of a replica. Problems of the page are added to `troubles`. */
async function open(
  browser: Browser,
  cluster: LocalCluster,
  id: string,
  troubles: string[],
): Promise<Page> {
  const { host, httpPort } = cluster.places.find((place) => place.id === id)!;
  const page = await browser.newPage();
  page.on("pageerror", (error) => void troubles.push(error.message));
  page.on("request", (request) => {
    const url = request.url();
    if (
      !url.startsWith(`http://${host}:${httpPort}/`) && !url.startsWith("data:")
    ) troubles.push(url);
  });
  await page.goto(`http://${host}:${httpPort}/`);
  return page;
}

browserTest("The dashboard shows cuts, a dead replica and the copies of a key while they change", async () => {
  await using cluster = await LocalCluster.start({
    replicas: 3,
    keyspaces: KEYSPACES,
    http: true,
    top: { faults: true },
  });
  const browser = await launch();
  try {
    const troubles: string[] = [];
    const page = await open(browser, cluster, "r1", troubles);
    const cell = (row: number, column: number): ReturnType<Page["locator"]> =>
      page.locator(
        `#links tbody tr:nth-child(${row}) td:nth-child(${column + 1}) button`,
      );
    await page.locator("#live", { hasText: "3 of 3 replicas are ready" })
      .waitFor();
    assertMatch(await cell(1, 2).textContent() ?? "", /^up \d+s$/);
    await page.locator("svg.raft text", { hasText: /^r[123] leader$/ }).waitFor();
    await page.click("#links_part summary");

    await page.selectOption("#keyspace", "items");
    await page.fill("#key", 'a/b "c" <i>');
    await page.fill("#value", "<b>markup</b><img src=x>");
    await page.selectOption("#level", "ALL");
    await page.click("button[value=PUT]");
    await page.locator("#receipt", { hasText: "acked r1 r2 r3 (ALL of 3)" })
      .waitFor();
    assertEquals(
      await page.locator("#steps li").first().textContent(),
      "0.000 msr1received the request: ALL needs 3 copies",
    );
    await page.locator("#copies pre", { hasText: "<b>markup</b>" }).nth(2)
      .waitFor();
    assertEquals(
      await page.locator("#copies b, #copies i, #copies img").count(),
      0,
    );

    await page.click("#keys_form button");
    await page.locator("#key_count", { hasText: /^1 key$/ }).waitFor();
    assertEquals(await page.locator("#keys button").textContent(), 'a/b "c" <i>');
    await page.locator("#mechanism td", { hasText: "a leader was elected" }).first().waitFor();
    await page.click("button[value=clocks]");
    await page.locator("#mechanism td", { hasText: "<b>markup</b>" }).waitFor();
    await page.setViewportSize({ width: 1300, height: 900 });
    const clipped = "[...document.querySelectorAll('body *')].filter((each) => each.scrollWidth > each.clientWidth + 1 && " +
      "getComputedStyle(each).overflowX !== 'visible').map((each) => each.outerHTML.slice(0, 80))";
    assertEquals(await page.evaluate(clipped), []);

    // The first click cuts the link from r3 to r1, and the second one restores it.
    await cell(1, 3).click();
    await page.locator("#faults td", { hasText: "nothing comes from r3" })
      .waitFor();
    await page.locator("#links tbody tr:nth-child(1) button.cut", {
      hasText: /^(DOWN|CUT)/,
    }).waitFor();
    await cell(1, 3).click();
    await page.locator(
      "#links tbody tr:nth-child(1) td:nth-child(4) button:not(.cut)",
      { hasText: /^up/ },
    ).waitFor();
    assertEquals(await page.locator("#faults tbody tr").count(), 0);

    for (const peer of ["r1", "r2"]) await page.getByLabel(`Cut the link between ${peer} and r3`).click();
    await page.locator("#picture .replica.apart", { hasText: "r3" }).waitFor();
    await page.locator("#replicas .down .state", { hasText: "cut off" }).waitFor();
    for (const peer of ["r1", "r2"]) await page.getByLabel(`Heal the link between ${peer} and r3`).click();
    await page.locator("#picture .link.up").nth(2).waitFor({ state: "attached" });

    await cluster.kill9("r3");
    await page.locator("#replicas > li:nth-child(3).down .state", {
      hasText: "connection refused",
    }).waitFor();
    await page.locator("#warnings li", { hasText: "r1 and r2 cannot serve THREE or ALL in main and items" }).waitFor();
    await page.fill("#value", "later");
    await page.selectOption("#level", "TWO");
    await page.click("button[value=PUT]");
    await page.locator("#replicas dd.notable", { hasText: "for r3" }).first()
      .waitFor();
    await page.locator("#copies > li.down").waitFor();
    assertEquals(troubles, []);
  } finally {
    await browser.close();
  }
});

browserTest("With a secret, the dashboard asks for it, and keeps it only for the session", async () => {
  await using cluster = await LocalCluster.start({
    replicas: 1,
    keyspaces: KEYSPACES,
    http: true,
    top: { secret: SECRET },
  });
  const browser = await launch();
  try {
    const troubles: string[] = [];
    const page = await open(browser, cluster, "r1", troubles);
    const give = async (secret: string): Promise<void> => {
      await page.fill("#secret_text", secret);
      await page.press("#secret_text", "Enter");
    };
    await give("wrong");
    await page.locator("#secret_problem", { hasText: "neither the secret nor a token" })
      .waitFor();
    await give(SECRET);
    await page.locator("#live", { hasText: "1 of 1 replicas are ready" })
      .waitFor();
    assert(!await page.locator("#secret").isVisible());
    assert(
      !await page.locator("#heal_all").isVisible(),
      "faults are not allowed",
    );
    await page.reload();
    await page.locator("#live", { hasText: "1 of 1 replicas are ready" })
      .waitFor();
    assertEquals(
      await page.evaluate("localStorage.length + document.cookie.length"),
      0,
    );
    assertEquals(troubles, []);
  } finally {
    await browser.close();
  }
});
