/**
 * Tests of the dashboard in a real browser. With `SCREENSHOTS=FOLDER` they also save the manual's picture,
 * `dashboard.png`, and pictures of other states in two widths.
 * @module
 */
import { assert, assertEquals, assertMatch } from "@std/assert";
import type { Locator, Page } from "playwright-core";
import type { ClusterOptions } from "../../src/testing/cluster_toml.ts";
import { eventually } from "../../src/testing/eventually.ts";
import { LocalCluster } from "../harness/processes.ts";
import { ask, Members, met, pickView } from "../harness/view_members.ts";
import { assertAccessible, browserTest, launch } from "./chromium.ts";
import { PATIENT } from "../harness/cluster_file.ts";

const KEYSPACES = {
  // Only a get repairs a copy here.
  items: { keys: "text", hinted_handoff: false, anti_entropy: false, read_repair: "blocking" },
  main: { keys: "byte" },
  ledger: { mode: "strong", keys: "text" },
};
const JSON_TYPE = { "Content-Type": "application/json" };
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
    page.on("dialog", (dialog) => dialog.accept());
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

function field(page: Page, label: "Key" | "Value" | "Expires"): Locator {
  return page.locator(".request").getByRole("textbox", { name: label });
}

/** Checks the page with axe-core on a phone and on a laptop. */
async function inspectPage(page: Page, name: string): Promise<void> {
  const folder = Deno.env.get("SCREENSHOTS");
  for (const width of [390, 1366]) {
    await page.setViewportSize({ width, height: 768 });
    if (folder !== undefined) await page.screenshot({ path: `${folder}/${name}-${width}.png`, fullPage: true });
    assert(await page.evaluate<number>("document.documentElement.scrollWidth") <= width);
    await assertAccessible(page);
  }
}

/** Waits until the form has a value. */
async function showsValue(page: Page, value: string): Promise<void> {
  await eventually(async () => await field(page, "Value").inputValue() === value, {
    withinMs: 20_000,
    what: `the form shows ${JSON.stringify(value)}`,
  });
}

async function append(page: Page, text: string): Promise<void> {
  await field(page, "Value").press("Control+End");
  await page.keyboard.insertText(text);
}

/** Sends a request for a key beside the page. */
// deno-lint-ignore no-explicit-any -- Why: answers have many types.
async function beside(page: Page, method: string, path: string, body?: object): Promise<any> {
  const [keyspace, key] = path.split("/");
  const url = new URL(`/v1/keyspaces/${keyspace}/keys/${key}`, page.url());
  return await (await fetch(url, { method, body: JSON.stringify(body), headers: JSON_TYPE })).json();
}

async function put(page: Page, key: string, value: string, level: string): Promise<void> {
  await field(page, "Key").fill(key);
  await field(page, "Value").fill(value);
  await page.getByLabel("Level").selectOption(level);
  await press(page, "Put");
  await sees(page, "#receipt", /: ok · acked/);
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
  await cluster.expectExit("--keyspace ledger put account <i>9");
  await page.locator("svg.raft .entry:not(.open) text", { hasText: "<i>9" }).nth(2).waitFor();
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

  await page.locator(".request").getByRole("button", { name: "Dismiss" }).click();
  await put(page, "color", "blue", "ALL");
  await page.getByLabel("Duration of new faults").selectOption("300000");
  await page.locator('.replica[data-pick="r3"]').click();
  const places = (): Promise<unknown> =>
    page.evaluate(`[...document.querySelectorAll(".handle, .keys, .faults .bar")]
      .map((each) => each.getBoundingClientRect()).map(({ x, y }) => [x + scrollX, y + scrollY].map(Math.round))`);
  const before = await places();
  await press(page, "Isolate");
  await sees(page, ".stage .replica.apart", "r3");
  await sees(page, ".causes", "r3");
  assertEquals(await places(), before, "the picture and the keys stay in place");
  await client(cluster, "put", "session", "ada", "TWO", "--ttl", "1h", "--coordinator", "r1");
  await put(page, "color", "orange", "TWO");
  await sees(page, ".keys [data-replica=r3] .stale", "blue");
  await sees(page, ".keys tr", /^sessionadain (59|60) minadaadamissing$/);
  const folder = Deno.env.get("SCREENSHOTS");
  if (folder !== undefined) {
    const clip = { x: 40, y: 0, width: 1286, height: 604 };
    await page.screenshot({ path: `${folder}/dashboard.png`, fullPage: true, clip });
  }
  await inspectPage(page, "stale");

  // The table triggers no read repair, although the links are up again.
  await page.getByLabel("Heal the link between r1 and r3").click();
  await sees(page, ".faults", "Heal the link between r1 and r3: ok");
  await press(page, "Heal all");
  await linksAreUp(page);
  await press(page, "session");
  await press(page, "color");
  assertEquals(await page.locator(".keys tbody th").allTextContents(), ["color", "session"]);
  await press(page, "Show tombstones");
  await sees(page, ".keys [data-replica=r3]", "deleted");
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
  await sees(page, ".trace td.notable", /^answered with .*: stale$/);
  assertEquals(await page.locator(".trace circle.notable").count(), 1);
  await sees(page, ".keys [data-replica=r3] .current", "orange");

  await cluster.kill9("r3");
  await sees(page, ".causes b", "r3");
  await sees(page, ".causes .command", /quartet replica --config .* --id r3 --data (?!DIR)/);
  await sees(page, ".impact", "ALL");
  assert(await page.locator("details .note").first().isHidden());
  await page.locator("summary").click();
  await sees(page, "details .note", "r1 and r2 cannot serve THREE or ALL in items and main");
  await page.locator("summary").click();
  await sees(page, ".keys [data-replica=r3]", "no answer");
  await page.getByLabel("Keyspace").selectOption("main");
  await put(page, "7", "later", "TWO");
  await page.getByRole("tab", { name: "Replicas" }).click();
  await sees(page, "[role=tabpanel] td.bad", "connection refused");
  await sees(page, "[role=tabpanel] td.notable", "for r3");
  await page.getByLabel("Cut the link between r1 and r2").click();
  await sees(page, ".verdict", /^Failing.*2 problems/);
  await sees(page, ".stage .replica.apart", "r2");
  await inspectPage(page, "two-faults");

  await cluster.kill9("r1");
  await sees(page, ".silence .command", "--id r1");
  await sees(page, ".keys", "does not answer");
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
  top: { secret: SECRET, faults: true },
}, async (page, cluster) => {
  const give = async (secret: string): Promise<void> => {
    await page.getByLabel("Token").fill(secret);
    await page.keyboard.press("Enter");
  };
  await give("wrong");
  await sees(page, "[role=alert]", "neither the secret nor a token");
  await give(SECRET);
  await sees(page, ".verdict", "1 of 1 replicas are ready");
  assertEquals(await page.locator(".login").count(), 0);
  await sees(page, ".faults", "Slow");
  await put(page, "open", "yes", "ONE");
  await page.reload();
  await sees(page, ".keys tr", "open");
  assertEquals(await page.evaluate("localStorage.length + document.cookie.length"), 0);

  await client(cluster, "--keyspace", "ledger", "put", "hidden", "no");
  const created = await client(cluster, "token", "create", "viewer", "--monitor", "--read", "main");
  await client(cluster, "--keyspace", "main", "put", "7", "seven");
  await page.evaluate("sessionStorage.clear()");
  await give(/quartet-token\.\S+/.exec(created)![0]);
  await sees(page, ".keys tr", "seven");
  await page.getByRole("tab", { name: "Repair" }).click();
  assertEquals(await page.getByRole("button", { name: /^(Put|Delete|Compare|Slow|Heal)/ }).count(), 0);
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
  await showsValue(page, "x".repeat(300));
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
  await sees(page, "#about-value", "the latest of 2 siblings. Put adds a sibling");
  // The context of this put covers neither of them.
  await field(page, "Value").fill("tea");
  await press(page, "Put");
  await sees(page, "#about-value", "the latest of 3 siblings. Put adds a sibling");
  await press(page, "Delete");
  await sees(page, "#receipt", /: ok/);
  assertMatch((await cluster.client("--keyspace", "pairs", "get", "cart", "--json")).stdout, /not_found/);
});

dashboardTest("Put keeps what was not edited: the expiry, a long value, line ends and control characters", {
  replicas: 1,
  settings: PATIENT,
}, async (page) => {
  const long = "A line of a long value, with a \\ in it.\n".repeat(60);
  // The stored value, the text of the field, and the stored value after "!\n" was appended.
  const cases = [
    ["a\r\nb\r\n", "a\nb\n", "a\r\nb\r\n!\r\n"],
    ["a\rb\r\nc\n", "a\\u000db\\u000d\nc\n", "a\rb\r\nc\n!\n"],
    ["\0\x1b\u202e\\u0041", "\\u0000\\u001b\\u202e\\\\u0041", "\0\x1b\u202e\\u0041!\n"],
    [long, long, `${long}!\n`],
  ] as const;
  // The remaining time must not depend on the clock of the browser.
  await page.clock.setSystemTime(Date.now() + 600_000);
  for (const [at, [value, text, edited]] of cases.entries()) {
    const { version } = await beside(page, "PUT", `items/k${at}`, { value, ttl: "1h" });
    await press(page, `k${at}`);
    await showsValue(page, text);
    await sees(page, "#about-value", /expires in (59|60) min/);
    await append(page, "!\n");
    await press(page, "Put");
    await sees(page, "#receipt", /: ok/);
    const stored = await beside(page, "GET", `items/k${at}`);
    assertEquals(stored.value, edited);
    assert(Math.abs(stored.version.expires_ms - version.expires_ms) < 5000, "the expiry stays");
  }
  await page.reload();
  await showsValue(page, `${long}!\n`);
  await inspectPage(page, "form");
  assertEquals(await page.locator(".faults").count(), 0, "faults are not allowed");
  await field(page, "Expires").fill("never");
  await press(page, "Put");
  await sees(page, "#receipt", /: ok/);
  const { value, version } = await beside(page, "GET", "items/k3");
  assertEquals([value, version.expires_ms], [`${long}!\n`, undefined]);

  // The value of one key does not go to a key that is typed, and an edit waits for the return to its key.
  await field(page, "Key").fill("k0");
  await showsValue(page, "a\nb\n!\n");
  await append(page, "half");
  await press(page, "k3");
  await page.getByLabel("Keyspace").selectOption("ledger");
  await showsValue(page, "");
  await press(page, "k0 in items");
  await showsValue(page, "a\nb\n!\nhalf");
  await press(page, "Discard the edit");
  await showsValue(page, "a\nb\n!\n");
});

dashboardTest("Put and Delete do not replace a change that the form has not shown", {
  replicas: 1,
  settings: PATIENT,
}, async (page) => {
  for (const keyspace of ["items", "ledger"]) {
    const path = `${keyspace}/k`;
    await page.getByLabel("Keyspace").selectOption(keyspace);
    await beside(page, "PUT", path, { value: "first" });
    await press(page, "k");
    await beside(page, "PUT", path, { value: "second" });
    await showsValue(page, "second");
    await append(page, ", edited");
    await beside(page, "PUT", path, { value: "third" });
    await sees(page, ".request .notable", "has changed since you began to edit");
    await press(page, "Put");
    await sees(page, "#receipt", "Nothing was written: the key has changed");
    assertEquals((await beside(page, "GET", path)).value, "third");
    await press(page, "Put anyway");
    await sees(page, "#receipt", /: ok/);
    assertEquals((await beside(page, "GET", path)).value, "second, edited");

    await append(page, " twice");
    await beside(page, "PUT", path, { value: "brief", ttl: "1ms" });
    await press(page, "Put");
    await sees(page, "#receipt", "Nothing was written: the key has expired");
    await press(page, "Discard the edit");

    // A value that expires while only its time is edited is created anew with that value.
    await beside(page, "PUT", path, { value: "kept" });
    await showsValue(page, "kept");
    await field(page, "Expires").fill("1h");
    await beside(page, "PUT", path, { value: "kept", ttl: "1ms" });
    await press(page, "Put");
    await sees(page, "#receipt", "Nothing was written: the key has expired");
    await press(page, "Put anyway");
    await sees(page, "#receipt", /: ok/);
    assertEquals((await beside(page, "GET", path)).value, "kept");
  }

  // In a strong keyspace, also a change between the check and the write is safe.
  await page.route(/ledger\/keys\?/, async (route) => {
    await beside(page, "PUT", "ledger/k", { value: route.request().method() });
    await route.continue();
  });
  for (const name of ["Put", "Delete"]) {
    await append(page, "!");
    await press(page, "Discard the edit");
    await press(page, name);
    await sees(page, "#receipt", new RegExp(`^${name} .*Nothing was written: the key has changed`));
    await showsValue(page, name.toUpperCase());
    await assertRefused(page, "ledger/k", [name.toUpperCase()], () => press(page, name));
  }

  // An edit that begins from the new value may replace it.
  await page.unrouteAll();
  await append(page, "!");
  await press(page, "Put");
  await sees(page, "#receipt", /: ok/);
  assertEquals(await storedValues(page, "ledger/k"), ["DELETE!"]);
});

dashboardTest(
  "A write that ends after the user has moved on shows its outcome with its key",
  { replicas: 1, settings: PATIENT },
  async (page) => {
    /** Presses a button, and holds back its first request until `move` has ended. */
    const pressAndMove = async (name: string, move: () => Promise<unknown>): Promise<void> => {
      const moved = Promise.withResolvers<void>();
      await page.route(/copies\?key=/, (route) => moved.promise.then(() => route.continue()));
      await press(page, name);
      await move();
      moved.resolve();
    };
    await put(page, "other", "untouched", "ONE");
    await put(page, "k", "first", "ONE");

    // The edit of a failed put stays with its key, and does not follow to a key that is typed.
    await field(page, "Value").fill("second");
    await field(page, "Expires").fill("soon");
    await pressAndMove("Put", () => field(page, "Key").fill("other"));
    await sees(page, ".outcomes .bad", /^Put of "k" in items: malformed_request/);
    await showsValue(page, "untouched");
    assertEquals(await page.getByText("Press Put").count(), 0);
    await inspectPage(page, "outcomes");
    await field(page, "Key").fill("k");
    await showsValue(page, "second");

    // A refusal gives no advice that would apply to the other key.
    await field(page, "Expires").fill("");
    await beside(page, "PUT", "items/k", { value: "changed" });
    await pressAndMove("Delete", () => press(page, "other"));
    await sees(page, ".outcomes .bad", /^Delete of "k" in items: Nothing was written: .* showed it\.$/);
    await press(page, "k in items");
    await press(page, "Put");
    await sees(page, "#receipt", "Nothing was written: the key has changed");
    await press(page, "Put anyway");
    await sees(page, "#receipt", /: ok/);

    // An edit that was stored no longer counts as unsaved, whether its key is open or not.
    for (const move of [() => press(page, "Get"), () => page.getByLabel("Keyspace").selectOption("ledger")]) {
      await press(page, "Dismiss");
      await append(page, "!");
      await pressAndMove("Put", move);
      await sees(page, ".outcomes .good", /^Put of "k" in items: ok/);
      assertEquals(await page.getByText("not stored yet").count(), 0);
    }
    assertEquals((await beside(page, "GET", "items/k")).value, "second!!");
  },
);

/** Holds back the page's requests for a URL until the returned function is called. */
async function holdBack(page: Page, url: RegExp): Promise<() => void> {
  const released = Promise.withResolvers<void>();
  await page.route(url, (route) => released.promise.then(() => route.continue()));
  return released.resolve;
}

/** Waits until no action of a section waits, and returns its outcomes without their details, the latest first. */
async function outcomesIn(page: Page, section: string): Promise<string[]> {
  await page.locator(`${section} p`, { hasText: "waiting…" }).first().waitFor({ state: "hidden" });
  const texts = await page.locator(`${section} .outcomes p`).allTextContents();
  return texts.map((text) => text.split(" · ")[0]!);
}

dashboardTest("Writes that are pressed while another one waits are sent in order", {
  replicas: 1,
  settings: PATIENT,
}, async (page) => {
  for (const keyspace of ["items", "ledger"]) {
    const stored = async (): Promise<string | undefined> => (await beside(page, "GET", `${keyspace}/k`)).value;
    await page.getByLabel("Keyspace").selectOption(keyspace);
    await beside(page, "PUT", `${keyspace}/k`, { value: "first" });
    await press(page, "k");
    await showsValue(page, "first");

    let release = await holdBack(page, /keys\?key=/);
    await press(page, "Delete");
    await press(page, "Put");
    await sees(page, ".request p", `Put of "k" in ${keyspace}: waiting…`);
    await sees(page, ".request p", `Delete of "k" in ${keyspace}: waiting…`);
    release();
    assertEquals((await outcomesIn(page, ".request"))[0], `Put of "k" in ${keyspace}: ok`);
    assertEquals(await stored(), "first");

    // A second click must not pass the check that has refused the first one.
    await field(page, "Value").fill("mine");
    await beside(page, "PUT", `${keyspace}/k`, { value: "theirs" });
    release = await holdBack(page, /copies\?key=/);
    await press(page, "Put");
    await press(page, "Put");
    release();
    assertMatch((await outcomesIn(page, ".request"))[0]!, /Nothing was written/);
    assertEquals(await stored(), "theirs");

    // The delete keeps its key, although another one is open when its turn comes.
    release = await holdBack(page, /keys\?key=/);
    await press(page, "Put anyway");
    await press(page, "Delete");
    await field(page, "Key").fill("other");
    release();
    const ofKey = (await outcomesIn(page, ".request")).filter((text) => text.includes(keyspace));
    assertEquals(ofKey, [`Delete of "k" in ${keyspace}: ok`]);
    assertEquals(await stored(), undefined);
  }
});

const THREE_KINDS = {
  replicas: 1,
  keyspaces: { items: KEYSPACES.items, ledger: KEYSPACES.ledger, carts: { keys: "text", siblings: true } },
  settings: PATIENT,
};

/** The stored values of a key, in alphabetical order. */
async function storedValues(page: Page, path: string): Promise<string[]> {
  const answer = await beside(page, "GET", path);
  const versions: { value?: string }[] = answer.siblings ?? [answer];
  return versions.flatMap(({ value }) => value ?? []).sort();
}

/** Opens a key in the form, after storing `value` in it if one is given. */
async function openKey(page: Page, path: string, value?: string): Promise<void> {
  const [keyspace, key] = path.split("/");
  if (value !== undefined) await beside(page, "PUT", path, { value });
  await page.getByLabel("Keyspace").selectOption(keyspace!);
  await field(page, "Key").fill(key!);
  await sees(page, ".copies", value ?? "no such key");
}

/** Fails unless `act` ends in a refusal, and leaves these values in the key. */
async function assertRefused(page: Page, path: string, values: string[], act: () => Promise<void>): Promise<void> {
  await act();
  assertMatch((await outcomesIn(page, ".request"))[0]!, /Nothing was written/, path);
  assertEquals(await storedValues(page, path), values, path);
}

/** Clicks twice at the place of a button. The second click comes after the page has shown the outcome of the first. */
async function slowDoubleClick(page: Page, name: string): Promise<void> {
  const button = page.getByRole("button", { name, exact: true });
  await button.hover();
  for (const clickCount of [1, 2]) {
    await page.mouse.down({ clickCount });
    await page.mouse.up({ clickCount });
    await outcomesIn(page, ".request");
  }
}

dashboardTest("No repeated click or key gets past a refusal, but Put anyway does", THREE_KINDS, async (page) => {
  for (const keyspace of ["items", "ledger", "carts"]) {
    const path = `${keyspace}/k`;
    await openKey(page, path);
    await field(page, "Value").fill("mine");
    await beside(page, "PUT", path, { value: "theirs" });
    const repetitions = [
      () => slowDoubleClick(page, "Put"),
      () => page.getByRole("button", { name: "Put", exact: true }).dblclick(),
      // Each further `down` is a repeat of the held key, whose focus is on Put.
      () => page.keyboard.down("Enter"),
      () => page.keyboard.down("Enter"),
      () => page.keyboard.up("Enter"),
      () => field(page, "Key").press("Enter"),
      () => field(page, "Value").press("Control+Enter"),
      () => press(page, "Delete"),
      () => press(page, "Put"),
    ];
    for (const repeat of repetitions) await assertRefused(page, path, ["theirs"], repeat);
    if (keyspace === "items") await inspectPage(page, "refusal");
    await press(page, "Put anyway");
    await sees(page, "#receipt", /: ok/);
    assertEquals(await storedValues(page, path), keyspace === "carts" ? ["mine", "theirs"] : ["mine"]);
  }
});

dashboardTest("A refused Delete stays refused when the form shows the new value", THREE_KINDS, async (page) => {
  for (const keyspace of ["items", "ledger", "carts"]) {
    const path = `${keyspace}/k`;
    await openKey(page, path, "first");
    const release = await holdBack(page, /copies\?key=/);
    await beside(page, "PUT", path, { value: "theirs" });
    const values = await storedValues(page, path);
    await press(page, "Delete");
    release();
    await sees(page, "#receipt", "Nothing was written");
    await showsValue(page, "theirs");
    await assertRefused(page, path, values, () => page.keyboard.press("Enter"));
    await assertRefused(page, path, values, () => slowDoubleClick(page, "Delete"));
    await press(page, "Delete anyway");
    await sees(page, "#receipt", /: ok/);
    assertEquals(await storedValues(page, path), []);
  }
});

dashboardTest("A double click on Put anyway does not replace a further change", THREE_KINDS, async (page) => {
  await openKey(page, "ledger/k", "first");
  await field(page, "Value").fill("mine");
  await beside(page, "PUT", "ledger/k", { value: "second" });
  await assertRefused(page, "ledger/k", ["second"], () => press(page, "Put"));
  await beside(page, "PUT", "ledger/k", { value: "third" });
  await assertRefused(page, "ledger/k", ["third"], () => slowDoubleClick(page, "Put anyway"));
  await sees(page, "#receipt", "press Put, and then Put anyway");
  await press(page, "Put");
  await press(page, "Put anyway");
  await sees(page, "#receipt", /: ok/);
  assertEquals(await storedValues(page, "ledger/k"), ["mine"]);
});

/** Presses a button whose write gets no answer. Returns the function that lets the write arrive. */
async function pressUnanswered(page: Page, name: string): Promise<() => Promise<unknown>> {
  await page.route(/keys\?key=/, (route) => route.abort("timedout"), { times: 1 });
  const [request] = await Promise.all([page.waitForRequest(/keys\?key=/), press(page, name)]);
  await sees(page, "#receipt", "may have taken effect");
  return async () => {
    const init = { method: request.method(), headers: request.headers(), body: request.postData() };
    const response = await fetch(request.url(), init);
    assert(response.ok, await response.text());
  };
}

dashboardTest("A write that timed out and then arrived is no conflict", THREE_KINDS, async (page) => {
  for (const keyspace of ["items", "ledger", "carts"]) {
    for (const next of ["Put", "Delete"]) {
      const path = `${keyspace}/before-${next}`;
      await openKey(page, path);
      await field(page, "Value").fill("late");
      await (await pressUnanswered(page, "Put"))();
      await sees(page, ".copies", "late");
      assertEquals(await page.getByText("has changed").count(), 0, path);
      await field(page, "Value").fill("again");
      await press(page, next);
      assertMatch((await outcomesIn(page, ".request"))[0]!, /: ok/, path);
      assertEquals(await storedValues(page, path), next === "Put" ? ["again"] : [], path);
    }
    await press(page, "Discard the edit");
  }

  await openKey(page, "items/deleted", "first");
  await field(page, "Value").fill("mine");
  await (await pressUnanswered(page, "Delete"))();
  await press(page, "Put");
  assertMatch((await outcomesIn(page, ".request"))[0]!, /: ok/);

  // The first put arrives between the check and the write of the second.
  await openKey(page, "ledger/between", "first");
  await field(page, "Value").fill("late");
  const arrive = await pressUnanswered(page, "Put");
  await page.route(/keys\?key=/, (route) => arrive().then(() => route.continue()), { times: 1 });
  await field(page, "Value").fill("again");
  await press(page, "Put");
  assertMatch((await outcomesIn(page, ".request"))[0]!, /: ok/);
  assertEquals(await storedValues(page, "ledger/between"), ["again"]);

  // The value of an earlier put without an answer, and any other value, come from another client.
  for (const value of ["late", "theirs"]) {
    await field(page, "Value").fill("mine");
    await pressUnanswered(page, "Put");
    await beside(page, "PUT", "ledger/between", { value });
    await assertRefused(page, "ledger/between", [value], () => press(page, "Put"));
    await press(page, "Discard the edit");
  }
});

dashboardTest("Delete takes the sibling of the user's own Put, but not that of another client", THREE_KINDS, async (page) => {
  for (const key of ["alone", "shared"]) {
    const path = `carts/${key}`;
    await openKey(page, path, "first");
    await field(page, "Value").fill("mine");
    if (key === "shared") await beside(page, "PUT", path, { value: "theirs" });
    const release = await holdBack(page, /keys\?key=/);
    await press(page, "Put");
    await press(page, "Delete");
    release();
    assertMatch((await outcomesIn(page, ".request"))[0]!, key === "alone" ? /^Delete .*: ok/ : /Nothing was written/);
    assertEquals(await storedValues(page, path), key === "alone" ? [] : ["first", "mine", "theirs"]);
  }
});

dashboardTest("An outcome stays until a later one of its key, and a failed put keeps its value", {
  replicas: 1,
  settings: PATIENT,
}, async (page) => {
  await field(page, "Key").fill("k");
  await field(page, "Value").fill("of k");
  await field(page, "Expires").fill("soon");
  await press(page, "Put");
  await sees(page, "#receipt", "malformed_request");
  await field(page, "Key").fill("other");
  assertEquals([await field(page, "Value").inputValue(), await field(page, "Expires").inputValue()], ["", ""]);

  const release = await holdBack(page, /keys\?key=/);
  await press(page, "Get");
  await field(page, "Key").fill("third");
  release();
  await sees(page, ".request p", /^Get of "other" in items: not_found/);
  for (let count = 0; count < 10; count++) await put(page, `key ${count}`, "v", "ONE");
  await sees(page, ".request .bad", /^Put of "k" in items: malformed_request/);

  await press(page, "k in items");
  await field(page, "Expires").fill("");
  for (const viewport of [{ width: 390, height: 664 }, { width: 1366, height: 768 }]) {
    await page.setViewportSize(viewport);
    await page.evaluate(`document.querySelector(".request form").scrollIntoView(false)`);
    await press(page, "Put");
    const ofKey = (await outcomesIn(page, ".request")).filter((text) => text.includes('"k"'));
    assertEquals(ofKey, ['Put of "k" in items: ok']);
    const { y, height } = (await page.locator("#receipt").boundingBox())!;
    assert(y > 0 && y + height <= viewport.height, "the outcome is in view");
    const folder = Deno.env.get("SCREENSHOTS");
    if (folder !== undefined) await page.screenshot({ path: `${folder}/in-view-${viewport.width}.png` });
  }
});

dashboardTest("The value stays in the form while a refused key is corrected", {
  replicas: 1,
  settings: PATIENT,
}, async (page) => {
  await page.getByLabel("Keyspace").selectOption("main");
  await field(page, "Key").fill("300");
  await field(page, "Value").fill("long text");
  await press(page, "Put");
  await sees(page, "#receipt", "out of range");
  await field(page, "Key").fill("30");
  assertEquals(await field(page, "Value").inputValue(), "long text");
});

dashboardTest("The value of a failed put returns when its key is typed again", {
  replicas: 1,
  settings: PATIENT,
}, async (page) => {
  await field(page, "Key").fill("k");
  await field(page, "Value").fill("of k");
  await field(page, "Expires").fill("soon");
  await press(page, "Put");
  await sees(page, "#receipt", "malformed_request");
  for (const [key, value] of [["k2", ""], ["k", "of k"], ["k3", ""], ["k", "of k"]] as const) {
    await field(page, "Key").fill(key);
    assertEquals(await field(page, "Value").inputValue(), value, key);
  }
  await field(page, "Key").press("Enter");
  await sees(page, "#receipt", /^Get of "k"/);
  await field(page, "Expires").fill("");
  await press(page, "Put");
  await sees(page, "#receipt", /: ok/);
  assertEquals(await page.getByText("not stored yet").count(), 0);
});

dashboardTest("Each fault and each count shows its own outcome, also beside other actions", {
  replicas: 3,
  top: { faults: true },
  settings: PATIENT,
}, async (page, cluster) => {
  await linksAreUp(page);
  const releaseCount = await holdBack(page, /count\?/);
  await press(page, "Count");
  await put(page, "k", "v", "ALL");
  releaseCount();
  await sees(page, ".keys output", "1 key");

  // The page has not heard of the cuts yet when they are healed.
  await page.locator('.replica[data-pick="r3"]').click();
  const release = await holdBack(page, /faults$/);
  await press(page, "Isolate");
  await press(page, "Heal r3");
  await sees(page, ".faults p", "Isolate r3 for 1 min: waiting…");
  release();
  assertEquals(await outcomesIn(page, ".faults"), ["Heal r3: ok"]);
  await eventually(async () => {
    const { replicas } = await (await fetch(new URL("/v1/cluster", page.url()))).json();
    return !JSON.stringify(replicas).includes('"cut"');
  }, { withinMs: 20_000, what: "no cut is left" });

  await cluster.kill9("r3");
  await press(page, "Slow");
  await page.locator('.replica[data-pick="r2"]').click();
  await press(page, "Slow");
  await sees(page, ".faults .good", /^Delay each message of r2 .*: ok/);
  await sees(page, ".faults .bad", /^Delay each message of r3 /);
});

dashboardTest("The dashboard asks before a reload discards an edit", { replicas: 1, settings: PATIENT }, async (page) => {
  let questionCount = 0;
  page.on("dialog", () => questionCount++);
  const asksAtReload = async (): Promise<boolean> => {
    questionCount = 0;
    await page.reload();
    return questionCount > 0;
  };
  await put(page, "other", "stored", "ONE");
  await put(page, "k", "stored", "ONE");
  assertEquals(await asksAtReload(), false, "all is stored");
  await showsValue(page, "stored");
  await append(page, "!");
  assertEquals(await asksAtReload(), true, "the form has an edit");
  await showsValue(page, "stored");
  await append(page, "!");
  await press(page, "other");
  assertEquals(await asksAtReload(), true, "an edit was set aside");
  await showsValue(page, "stored");
  await page.route(/items\/keys\?/, () => {});
  await Promise.all([page.waitForRequest(/items\/keys\?/), press(page, "Delete")]);
  assertEquals(await asksAtReload(), true, "a write has not ended");
});

dashboardTest("A put or a delete removes the figure of Count", { replicas: 1, settings: PATIENT }, async (page) => {
  await press(page, "Count");
  await sees(page, ".keys output", "0 keys");
  await put(page, "k", "v", "ONE");
  assertEquals(await page.textContent(".keys output"), "");
  await press(page, "Count");
  await sees(page, ".keys output", "1 key");
  await press(page, "Delete");
  await showsValue(page, "");
  await sees(page, "#receipt", /: ok/);
  assertEquals(await page.textContent(".keys output"), "");
});

dashboardTest("Enter stores an edit, and otherwise reads the key", {
  replicas: 1,
  settings: PATIENT,
}, async (page) => {
  const methodAfter = async (
    label: "Key" | "Value" | "Expires",
    keys: string,
  ): Promise<string> => {
    const [request] = await Promise.all([
      page.waitForRequest(/items\/keys\?/),
      field(page, label).press(keys),
    ]);
    await sees(page, "#receipt", /: ok/);
    return request.method();
  };
  await put(page, "other", "untouched", "ONE");
  await put(page, "k", "first", "ONE");
  assertEquals(await methodAfter("Key", "Enter"), "GET");
  await field(page, "Expires").fill("1h");
  assertEquals(await methodAfter("Expires", "Enter"), "PUT");
  await field(page, "Value").fill("second");
  assertEquals(await methodAfter("Key", "Enter"), "PUT");
  await field(page, "Value").fill("two");
  await field(page, "Value").press("Enter");
  await append(page, "lines");
  assertEquals(await methodAfter("Value", "Control+Enter"), "PUT");
  assertEquals((await beside(page, "GET", "items/k")).value, "two\nlines");

  // Looking up another key does not overwrite it with an edit that was left in the form.
  await field(page, "Value").fill("left over");
  await field(page, "Key").fill("other");
  assertEquals(await methodAfter("Key", "Enter"), "GET");
  await sees(page, "#receipt.notable", "your edit is not stored");
});

dashboardTest("Delete asks first, and names the key", {
  replicas: 1,
  settings: PATIENT,
}, async (page) => {
  await put(page, "k", "kept", "ONE");
  const questions: string[] = [];
  page.removeAllListeners("dialog");
  page.on(
    "dialog",
    (dialog) => questions.push(dialog.message()) === 1 ? dialog.dismiss() : dialog.accept(),
  );
  await press(page, "Delete");
  assertEquals(questions, ['Delete the key "k" from items?']);
  await refreshes(page, 2);
  assertEquals((await beside(page, "GET", "items/k")).value, "kept");
  await press(page, "Delete");
  await showsValue(page, "");
  assertEquals((await beside(page, "GET", "items/k")).error.code, "not_found");
});

dashboardTest("A text key in a keyspace of numbers is refused once, with the way to a keyspace that takes it", {
  replicas: 1,
  settings: PATIENT,
}, async (page) => {
  await page.getByLabel("Keyspace").selectOption("main");
  await page.getByLabel("From key").fill("col");
  await sees(page, ".keys", "For text keys, use the keyspace items");
  await page.getByLabel("From key").fill("");
  await field(page, "Key").fill("color");
  await field(page, "Value").fill("blue");
  await sees(page, ".request .notable", "is not a byte key");
  for (const [name, receipt] of [["Get", /: malformed_request/], ["Put", /: Nothing was written/]] as const) {
    await press(page, name);
    await sees(page, "#receipt", receipt);
    assertEquals((await page.innerText(".request")).match(/not a byte key/g)?.length, 1, name);
  }
  await page.locator(".request").getByRole("button", { name: "use the keyspace items" }).click();
  await press(page, "Put");
  await sees(page, "#receipt", /: ok/);
  assertEquals((await beside(page, "GET", "items/color")).value, "blue");
  assertEquals(await page.getByText(/not stored yet|For text keys/).count(), 0);
});

browserTest("The dashboard names the members of a cluster without a file by their addresses", async () => {
  await using members = new Members();
  const view = pickView(4);
  for (const own of view) members.start({ VIEW: view.join(), IPPORT: own, K: "3", QUARTET_FAULTS: "true" });
  await met(view);
  await ask(view[0]!, "PUT", "/kv-store/peer", { val: "010-000-000-001_08082", causal_payload: "" });
  await using browser = await launch();
  const page = await browser.newPage();
  await page.goto(`http://${view[0]}/`);
  await sees(page, ".keys .newest", "010-000-000-001_08082");
  await put(page, "color", "blue", "ALL");
  await page.getByLabel(`Cut the link between ${view[0]} and ${view[1]}`).click();
  await sees(page, ".causes", view[1]!);
  await sees(page, ".stage .name", view[3]!);
  await inspectPage(page, "port");
  for (const tab of await page.getByRole("tab").all()) {
    await tab.click();
    await page.locator("[role=tabpanel] :is(td, .note)").first().waitFor();
    assertEquals((await page.textContent("#root"))!.match(/.{0,40}127-.{0,40}/g), null);
  }
});
