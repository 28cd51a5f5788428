/**
 * Tests of the dashboard in a real browser. With `SCREENSHOTS=FOLDER` they also save the manual's picture,
 * `dashboard.png`.
 * @module
 */
import { assert, assertEquals, assertMatch } from "@std/assert";
import type { Locator, Page } from "playwright-core";
import { type ClusterOptions, PATIENT } from "../../src/testing/cluster_toml.ts";
import { LocalCluster } from "../harness/processes.ts";
import { browserTest, launch } from "./chromium.ts";

const KEYSPACES = {
  // Only a get repairs a copy here.
  items: { keys: "text", hinted_handoff: false, anti_entropy: false, read_repair: "blocking" },
  main: { keys: "byte" },
  ledger: { mode: "strong", keys: "text" },
};
const SECRET = "9f8e7d6c correct horse battery";

/** Defines a test with the dashboard of r1. It fails if the page throws, breaks its policy, or asks another host. */
function dashboardTest(
  name: string,
  options: ClusterOptions,
  body: (page: Page, cluster: LocalCluster) => Promise<void>,
): void {
  browserTest(name, async () => {
    await using cluster = await LocalCluster.start({ keyspaces: KEYSPACES, http: true, ...options });
    await using browser = await launch();
    const { host, httpPort } = cluster.places[0]!;
    const base = `http://${host}:${httpPort}/`;
    const page = await browser.newPage({ viewport: { width: 1366, height: 768 } });
    page.setDefaultTimeout(60_000);
    const troubles: string[] = [];
    page.on("pageerror", (error) => void troubles.push(error.message));
    page.on(
      "console",
      (line) => void (line.text().includes("Security Policy") && troubles.push(line.text())),
    );
    page.on("request", (request) => void (request.url().startsWith(base) || troubles.push(request.url())));
    await page.goto(base);
    await body(page, cluster);
    assertEquals(troubles, []);
  });
}

function sees(page: Page, selector: string, hasText: string | RegExp): Promise<void> {
  return page.locator(selector, { hasText }).first().waitFor();
}

function press(page: Page, name: string): Promise<void> {
  return page.getByRole("button", { name, exact: true }).click();
}

function field(page: Page, label: "Key" | "Value"): Locator {
  return page.locator(label === "Key" ? ".request input" : ".request textarea");
}

async function put(page: Page, key: string, value: string, level: string): Promise<void> {
  await field(page, "Key").fill(key);
  await field(page, "Value").fill(value);
  await page.getByLabel("Level").selectOption(level);
  await press(page, "Put");
  await sees(page, "#receipt", /^ok · acked/);
}

/** Waits for this many further answers for the table of keys. */
async function refreshes(page: Page, count: number): Promise<void> {
  for (let left = count; left > 0; left--) await page.waitForResponse(/copies\?limit/);
}

/** Waits until the three replicas hear each other. */
function linksAreUp(page: Page): Promise<void> {
  return page.locator(".stage .link.up").nth(2).waitFor({ state: "attached" });
}

async function client(cluster: LocalCluster, ...words: string[]): Promise<string> {
  const { code, stdout, stderr } = await cluster.client(...words);
  assertEquals(code, 0, stderr);
  return stdout;
}

dashboardTest("The dashboard shows a stale copy, its repair by a get, and the causes of faults", {
  replicas: 3,
  top: { faults: true },
  settings: { failure_timeout_ms: 3000, request_timeout_ms: 10_000, staleness_bound_ms: 30_000 },
}, async (page, cluster) => {
  await sees(page, ".verdict", "Healthy: 3 of 3 replicas are ready");
  await sees(page, ".stage .badge", "leader of ledger");
  await put(page, 'a/b "c" <i>', "<b>markup</b><img src=x>", "ALL");
  await sees(page, "#receipt", "acked r1 r2 r3 (ALL of 3)");
  await sees(page, ".trace tr", "0.000 msr1received the request: ALL needs 3 copies");
  await sees(page, ".keys [data-replica=r3] .current", "<b>markup</b>");
  await sees(page, ".copies .value", "<b>markup</b>");
  assertEquals(await page.locator(".keys tbody th").textContent(), 'a/b "c" <i>');
  assertEquals(await page.locator(".keys td :is(b, img), .keys th i, .value :is(b, img)").count(), 0);

  await page.getByRole("tab", { name: "Events" }).click();
  await sees(page, "[role=tabpanel] td", "keyspace ledger: a leader was elected");
  await page.keyboard.press("ArrowRight");
  await sees(page, "svg.raft text", /^r[123] leader$/);
  await sees(page, "[role=tab]:focus", "Raft");
  await page.getByRole("tab", { name: "Vector clocks" }).click();
  await sees(page, "[role=tabpanel] td", "<b>markup</b>");
  await press(page, "Delete");
  await sees(page, ".keys [data-replica=r3]", "deleted");

  // The first click cuts the link from r3 to r1, and the second one restores it.
  await page.getByRole("tab", { name: "Links" }).click();
  await page.getByLabel("cut the link from r3 to r1").click();
  await sees(page, "[role=tabpanel] td", "nothing comes from r3");
  await page.getByLabel("heal the link from r3 to r1").click();
  await page.getByText("Injected faults").waitFor({ state: "detached" });
  await linksAreUp(page);

  await put(page, "color", "blue", "ALL");
  await page.getByLabel("Duration of new faults").selectOption("300000");
  await page.locator('.replica[data-pick="r3"]').click();
  await press(page, "Isolate");
  await sees(page, ".stage .replica.apart", "r3");
  await client(cluster, "put", "session", "ada", "TWO", "--ttl", "1h", "--coordinator", "r1");
  await put(page, "color", "orange", "TWO");
  await sees(page, ".keys [data-replica=r3] .stale", "blue");
  await sees(page, ".keys tr", /^sessionadain (59|60) minadaadamissing$/);
  const folder = Deno.env.get("SCREENSHOTS");
  if (folder !== undefined) {
    const clip = { x: 40, y: 0, width: 1286, height: 572 };
    await page.screenshot({ path: `${folder}/dashboard.png`, fullPage: true, clip });
  }
  await page.setViewportSize({ width: 390, height: 800 });
  assertEquals(await page.evaluate("document.documentElement.scrollWidth"), 390);
  await page.setViewportSize({ width: 1366, height: 768 });

  // Looking repairs nothing, although the links are up again.
  await page.getByLabel("Heal the link between r1 and r3").click();
  await sees(page, ".faults", "Healed the link");
  await press(page, "Heal all");
  await linksAreUp(page);
  await press(page, "session");
  await press(page, "color");
  await press(page, "Count");
  await sees(page, ".keys output", /^2 keys$/);
  await field(page, "Value").fill("half typed");
  await page.keyboard.press("Shift+Home");
  await refreshes(page, 2);
  const typed = "(({ value, selectionStart, selectionEnd }) => [value, selectionStart, selectionEnd])";
  assertEquals(await page.evaluate(`${typed}(document.activeElement)`), ["half typed", 0, 10]);
  assertMatch(await client(cluster, "inspect", "--replica", "r3"), /^(?![^]*session)[^]*color +"blue"/);
  await page.getByLabel("Level").selectOption("ALL");
  await press(page, "Get");
  await sees(page, "#receipt", "repaired r3");
  await sees(page, ".keys [data-replica=r3] .current", "orange");

  await cluster.kill9("r3");
  await sees(page, ".causes b", "r3");
  await sees(page, ".causes li", "r1 and r2 cannot serve THREE or ALL in items and main");
  await sees(page, ".keys [data-replica=r3]", "no answer");
  await page.getByLabel("Keyspace").selectOption("main");
  await put(page, "7", "later", "TWO");
  await page.getByRole("tab", { name: "Replicas" }).click();
  await sees(page, "[role=tabpanel] td.bad", "connection refused");
  await sees(page, "[role=tabpanel] td.notable", "for r3");
});

dashboardTest("The dashboard browses 100,000 keys, and asks only for those that it shows", {
  replicas: 1,
  keyspaces: { items: { keys: "text" } },
  settings: PATIENT,
}, async (page, cluster) => {
  const name = (number: number): string => `user:${String(number).padStart(5, "0")}`;
  const lines = Array.from({ length: 100_000 }, (_, at) => `{"key":"${name(at)}","value":"${at}"}\n`);
  const file = `${cluster.directory}/keys.ndjson`;
  await Deno.writeTextFile(file, lines.join(""));
  await client(cluster, "import", file);

  // Records what the page gets, and holds back the answer for one prefix.
  await page.addInitScript(`{
    const [real, late] = [fetch, Promise.withResolvers()];
    Object.assign(globalThis, { paths: new Set(), sent: new Set(), release: late.resolve });
    globalThis.fetch = async (target) => {
      paths.add(target.split("?")[0]);
      const json = await (await real(target)).json();
      for (const { key } of json.entries ?? []) sent.add(key);
      if (target.endsWith("prefix=user%3A5")) await late.promise;
      return Response.json(json);
    };
  }`);
  await page.reload();
  const shown = new Set<string>();
  const shows = async (first: number): Promise<void> => {
    const keys = Array.from({ length: 10 }, (_, at) => name(first + at));
    await sees(page, ".keys [aria-busy=false] tbody tr:last-child", keys.at(-1)!);
    assertEquals(await page.locator(".keys tbody th").allTextContents(), keys);
    for (const key of keys) shown.add(key);
  };
  await shows(0);
  for (const [turn, first] of [["Next", 10], ["Next", 20], ["Previous", 10]] as const) {
    await press(page, turn);
    await shows(first);
  }
  await page.getByLabel("Search by prefix").fill("user:9999");
  await shows(99_990);
  assert(await page.getByRole("button", { name: "Next" }).isDisabled());
  assertEquals(await page.evaluate("[...sent]"), [...shown]);
  assertEquals(await page.evaluate("[...paths]"), ["/v1/cluster", "/v1/keyspaces/items/copies"]);

  // The answer to an earlier search arrives after that to a later one.
  await Promise.all([page.waitForResponse(/user%3A5$/), page.getByLabel("Search by prefix").fill("user:5")]);
  await page.getByLabel("Search by prefix").fill("user:7");
  await shows(70_000);
  await page.evaluate(
    "globalThis.changes = 0; new MutationObserver(() => changes++)" +
      ".observe(document.querySelector('.keys tbody'), { subtree: true, characterData: true })",
  );
  await page.evaluate("release()");
  await refreshes(page, 1);
  assertEquals(await page.evaluate("changes"), 0);
});

dashboardTest("With a secret, the dashboard asks for it or a token, and shows only what the token may read", {
  replicas: 1,
  top: { secret: SECRET },
}, async (page, cluster) => {
  const give = async (secret: string): Promise<void> => {
    await page.getByLabel("Token").fill(secret);
    await page.keyboard.press("Enter");
  };
  await give("wrong");
  await sees(page, "[role=alert]", "neither the secret nor a token");
  await give(SECRET);
  await sees(page, ".verdict", "1 of 1 replicas are ready");
  assertEquals(await page.locator(".login, .faults").count(), 0, "faults are not allowed");
  await put(page, "open", "yes", "ONE");
  await page.reload();
  await sees(page, ".keys tr", "open");
  assertEquals(await page.evaluate("localStorage.length + document.cookie.length"), 0);

  await client(cluster, "--keyspace", "ledger", "put", "hidden", "no");
  const created = await client(cluster, "token", "create", "viewer", "--monitor", "--read", "items");
  await page.evaluate("sessionStorage.clear()");
  await give(/quartet-token\.\S+/.exec(created)![0]);
  await sees(page, ".keys tr", "open");
  await page.getByLabel("Keyspace").selectOption("ledger");
  await sees(page, ".keys p", 'needs the right read for the keyspace "ledger"');
  await field(page, "Key").fill("hidden");
  await sees(page, ".request p", "needs the right read");
  assertEquals(await page.locator(".keys tbody tr, .copies").count(), 0);
});

dashboardTest("A request of the dashboard has the keyspace, level, key and value that the page shows", {
  replicas: 3,
  keyspaces: {
    items: { keys: "text" },
    old: { keys: "text" },
    pairs: { keys: "text", siblings: true, partitioner: "consistent-hash", replication: 2 },
  },
  settings: PATIENT,
}, async (page, cluster) => {
  await put(page, "b", "of b", "ALL");
  await put(page, "long", "x".repeat(300), "ALL");
  await client(cluster, "put", "two\nlines", "of two");
  await put(page, "z", "of z", "QUORUM");
  await sees(page, ".keys tbody tr:last-child", "of z");

  // The focus stays on its key when rows above it appear.
  await page.getByRole("button", { name: "b", exact: true }).focus();
  await client(cluster, "put", "a", "of a");
  await sees(page, ".keys tbody tr:first-child", "of a");
  assertEquals(await page.locator(":focus").textContent(), "b");
  const shown = (): Promise<string[]> =>
    Promise.all([field(page, "Key").inputValue(), field(page, "Value").inputValue()]);
  await page.keyboard.press("Enter");
  assertEquals(await shown(), ["b", "of b"]);
  await press(page, "long");
  assertEquals(await shown(), ["long", ""], "the table has only the beginning of this value");
  await page.locator(".keys button", { hasText: "lines" }).click();
  assertEquals(await shown(), ["two\\u000alines", "of two"]);

  // The options of both lists move, and the chosen ones stay.
  await page.getByLabel("Keyspace").selectOption("pairs");
  const level = await page.getByLabel("Level").inputValue();
  await client(cluster, "keyspace", "drop", "old", "--yes");
  await page.getByLabel("Keyspace").locator("option").nth(2).waitFor({ state: "detached" });
  assertEquals([await page.getByLabel("Keyspace").inputValue(), level], ["pairs", "QUORUM"]);

  for (const value of ["milk", "eggs"]) await client(cluster, "--keyspace", "pairs", "put", "cart", value);
  await sees(page, ".keys .newest", "eggs | milk");
  await press(page, "cart");
  await press(page, "Delete");
  await sees(page, "#receipt", /^ok/);
  assertMatch((await cluster.client("--keyspace", "pairs", "get", "cart", "--json")).stdout, /not_found/);
});
