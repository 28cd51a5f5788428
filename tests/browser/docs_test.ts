/** Tests of `/docs` in a real browser. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import type { Page } from "playwright-core";
import { LocalCluster } from "../harness/processes.ts";
import { browserTest, launch } from "./chromium.ts";

const KEYSPACES = { main: { keys: "byte" }, items: { keys: "text" } };

/** Opens the form of one operation. */
async function open(page: Page, method: string, path: string): Promise<ReturnType<Page["locator"]>> {
  const details = page.locator(`details.${method}`, {
    has: page.locator("summary code", { hasText: new RegExp(`^${path.replaceAll(/[{}/]/g, "\\$&")}$`) }),
  });
  await details.locator("summary").click();
  return details;
}

browserTest("The page of the API shows every operation, can send requests, and loads nothing from other hosts", async () => {
  await using cluster = await LocalCluster.start({ replicas: 1, keyspaces: KEYSPACES, http: true });
  const { host, httpPort } = cluster.places[0]!;
  const browser = await launch();
  try {
    const page = await browser.newPage();
    const asked: string[] = [];
    const troubles: string[] = [];
    page.on("request", (request) => void asked.push(request.url()));
    page.on("console", (message) => {
      if (message.type() === "error") troubles.push(message.text());
    });
    page.on("pageerror", (error) => void troubles.push(error.message));
    const base = `http://${host}:${httpPort}`;
    await page.goto(`${base}/docs`);
    await page.locator("details").first().waitFor();
    const api = await (await fetch(`${base}/openapi.json`)).json();
    const operations = Object.values<Record<string, unknown>>(api.paths).flatMap((methods) => Object.keys(methods));
    assertEquals(await page.locator("details").count(), operations.length);
    assertEquals(await page.locator("#about code").first().textContent(), "definite");

    const put = await open(page, "put", "/items/{key}");
    await put.locator('[name="path:key"]').fill("a/b <i>");
    await put.locator("textarea").fill('{"value": {"x": "<b>not markup</b>"}}');
    await put.locator("button").click();
    await put.locator("pre", { hasText: "200 OK" }).waitFor();

    const get = await open(page, "get", "/items/{key}");
    await get.locator('[name="path:key"]').fill("a/b <i>");
    await get.locator('[name="query:level"]').selectOption("ONE");
    await get.locator("button").click();
    const shown = await get.locator("pre", { hasText: "200 OK" }).textContent();
    assertMatch(shown ?? "", /^GET \/items\/a%2Fb%20%3Ci%3E\?level=ONE\n200 OK\n/);
    assertMatch(shown ?? "", /"x": "<b>not markup<\/b>"/);
    assertEquals(await page.locator("pre b, pre i").count(), 0);

    // The sample has the selected type, and text that the user has typed is kept.
    const kv = await open(page, "put", "/kv-store/{key}");
    const samples: string[] = [];
    for (const type of ["application/x-www-form-urlencoded", "application/json"]) {
      await kv.locator('[name="type"]').selectOption(type);
      samples.push(await kv.locator("textarea").inputValue());
    }
    assertEquals(samples, ["val=&causal_payload=", '{\n "val": "",\n "causal_payload": ""\n}']);
    const text = await open(page, "put", "/v1/keyspaces/{keyspace}/keys/{key}");
    await text.locator('[name="type"]').selectOption("text/plain");
    assertEquals(await text.locator("textarea").inputValue(), "");
    await text.locator("textarea").fill("mine");
    await text.locator('[name="type"]').selectOption("application/json");
    assertEquals(await text.locator("textarea").inputValue(), "mine");

    const folder = Deno.env.get("SCREENSHOTS");
    if (folder !== undefined) await page.screenshot({ path: `${folder}/docs.png`, fullPage: true });
    assertEquals(troubles, []);
    assert(asked.every((url) => url.startsWith(base) || url.startsWith("data:")), asked.join("\n"));
  } finally {
    await browser.close();
  }
});

browserTest("With a secret, the page asks for it, and sends it with each request", async () => {
  const secret = "9f8e7d6c correct horse battery";
  await using cluster = await LocalCluster.start({ replicas: 1, keyspaces: KEYSPACES, http: true, top: { secret } });
  const { host, httpPort } = cluster.places[0]!;
  const browser = await launch();
  try {
    const page = await browser.newPage();
    await page.goto(`http://${host}:${httpPort}/docs`);
    const status = await open(page, "get", "/v1/status");
    await status.locator("button").click();
    await status.locator("pre", { hasText: "401 Unauthorized" }).waitFor();
    await page.locator("input[type=password]").fill(secret);
    await status.locator("button").click();
    await status.locator("pre", { hasText: '"ready": true' }).waitFor();
  } finally {
    await browser.close();
  }
});

browserTest(
  "Send shows the events of a watch as they come, on one connection, until Stop",
  async () => {
    await using cluster = await LocalCluster.start({ replicas: 1, keyspaces: KEYSPACES, http: true });
    const { host, httpPort } = cluster.places[0]!;
    await using browser = await launch();
    const page = await browser.newPage();
    await page.goto(`http://${host}:${httpPort}/docs`);
    const watch = await open(page, "get", "/v1/keyspaces/{keyspace}/watch");
    await watch.locator('[name="path:keyspace"]').fill("items");
    // A browser opens at most six connections to a host.
    for (let count = 0; count < 8; count++) {
      await Promise.all([
        page.waitForResponse(/watch$/),
        watch.getByRole("button", { name: "Send" }).click(),
      ]);
    }
    await watch.locator("pre", { hasText: "event: progress" }).waitFor();
    for (const value of ["first", "zwölf"]) {
      await cluster.client("--keyspace", "items", "put", "k", value);
      await watch.locator("pre", { hasText: `"value":"${value}"` }).waitFor();
    }
    await watch.locator("pre", { hasText: /zwölf.*event: progress/s }).waitFor();
    assertEquals((await watch.innerText()).match(/event: progress/g)?.length, 1, "only the latest one");
    const folder = Deno.env.get("SCREENSHOTS");
    if (folder !== undefined) {
      await watch.screenshot({ path: `${folder}/docs-watch.png` });
    }
    const stop = watch.getByRole("button", { name: "Stop" });
    await Promise.all([page.waitForEvent("requestfailed"), stop.click()]);
    await watch.locator("pre", { hasText: /200 OK.*first.*zwölf.*Stopped\.$/s })
      .waitFor();
    assertEquals(await stop.count(), 0);
  },
);

browserTest("The page marks required fields, shows no old answer as new, and fits a phone", async () => {
  await using cluster = await LocalCluster.start({ replicas: 1, keyspaces: KEYSPACES, http: true });
  const { host, httpPort } = cluster.places[0]!;
  await using browser = await launch();
  const page = await browser.newPage({ viewport: { width: 360, height: 740 } });
  await page.goto(`http://${host}:${httpPort}/docs`);
  const put = await open(page, "put", "/items/{key}");
  const send = async (key: string): Promise<void> => {
    await put.locator('[name="path:key"]').fill(key);
    await put.locator("button").click();
  };
  const answers = (): Promise<string[]> => put.locator("pre", { hasText: /^PUT / }).allTextContents();
  await send("first");
  await put.getByText("200 OK").waitFor();
  const released = Promise.withResolvers<void>();
  await page.route(/items\/slow/, (route) => released.promise.then(() => route.continue()));
  await send("slow");
  assertEquals(await answers(), ["PUT /items/slow\nwaiting…"]);

  // A late answer does not replace that of a later request.
  await send("quick");
  await put.getByText(/quick\s200 OK/).waitFor();
  released.resolve();
  await put.getByText(/slow\s200 OK/).waitFor();
  assertEquals((await answers()).map((text) => text.split("\n")[0]), ["PUT /items/quick", "PUT /items/slow"]);

  const renew = await open(page, "post", "/v1/keyspaces/{keyspace}/locks/{name}/renew");
  assertMatch(await renew.locator("label").last().innerText(), /^holder \(required\)/);
  assertEquals(await renew.locator('[name="query:holder"]:required').count(), 1);
  assertMatch(await put.locator("label").last().innerText(), /^body \(required\)\s+required in it: value/);
  const folder = Deno.env.get("SCREENSHOTS");
  if (folder !== undefined) await page.screenshot({ path: `${folder}/docs-phone.png` });
  await page.evaluate(`document.querySelectorAll("details").forEach((each) => each.open = true)`);
  assertEquals(await page.evaluate("document.documentElement.scrollWidth"), 360);
});

browserTest("Every prefilled body can be sent", async () => {
  const keyspaces = { ...KEYSPACES, ledger: { mode: "strong", keys: "text" } };
  await using cluster = await LocalCluster.start({
    replicas: 1,
    keyspaces,
    http: true,
    top: { faults: true },
  });
  const { host, httpPort } = cluster.places[0]!;
  await using browser = await launch();
  const page = await browser.newPage();
  await page.goto(`http://${host}:${httpPort}/docs`);
  await page.locator("details").first().waitFor();
  const refusals: string[] = [];
  const forms = await page.locator("details:has(textarea)").all();
  for (const [at, form] of forms.entries()) {
    await form.locator("summary").click();
    for (const [name, value] of Object.entries({ keyspace: "ledger", key: `k${at}`, replica: "r1" })) {
      for (const input of await form.locator(`[name="path:${name}"]`).all()) {
        await input.fill(value);
      }
    }
    for (const type of await form.locator('[name="type"] option').allTextContents()) {
      await form.locator('[name="type"]').selectOption(type);
      const [answer] = await Promise.all([page.waitForResponse(/./), form.locator("button").click()]);
      const { pathname } = new URL(answer.url());
      const text = await answer.text();
      // A cluster with a file refuses each new member, but only after it has read the body.
      const isTaken = pathname === "/peers"
        ? answer.status() === 409
        : answer.ok();
      if (!isTaken) {
        refusals.push(`${pathname} as ${type}: ${answer.status()} ${text}`);
      }
    }
  }
  assert(forms.length >= 8);
  assertEquals(refusals, []);
});
