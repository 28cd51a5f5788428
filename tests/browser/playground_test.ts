/** Tests of the playground in a real browser, from a file without a network, and as a replica serves it. @module */
import {
  assert,
  assertEquals,
  assertMatch,
  assertStringIncludes,
} from "@std/assert";
import { pathToFileURL } from "node:url";
import type { Page } from "playwright-core";
import { packPlayground, writePlayground } from "../../scripts/playground.ts";
import { unpackPlayground } from "../../src/http/routes/playground.ts";
import { PICTURES } from "../../src/manual/pictures/pictures.ts";
import { CHALLENGES } from "../../src/playground/challenges.ts";
import { parseLink } from "../../src/playground/plan.ts";
import { Run } from "../../src/playground/run.ts";
import { SOLVED } from "../../src/playground/solutions.ts";
import { assertAccessible, browserTest, launch } from "./chromium.ts";

/** For each challenge, the clicks of a near miss, and those that then solve it. `old` and `new` are the leaders. */
const CLICKS: Readonly<Record<string, readonly [string, string]>> = {
  stale: ["r1 r3, r2 r3, Put, +3 s, r3, Get, +3 s, r2, ONE, Get", "r3, Get"],
  back: [
    "Isolate, ONE, Put, +3 s, r1 r2, +3 s, QUORUM, Get, +3 s, r3, ONE, Get",
    "QUORUM, Get",
  ],
  lose: ["Isolate, ONE, Put, +3 s, Kill, +3 s, Start", "Wipe disk"],
  siblings: ["Put, +3 s, r2, Get, +3 s, Put, +3 s, Get", "r3, Put, +3 s, Get"],
  hint: ["r3, Kill, r1, Put", "r3, Start, +3 s"],
  read: ["r3, Kill, r1, Put, +3 s, Get, +3 s, Heal all, +3 s", "ALL, Get"],
  merkle: ["Put, +3 s, r3, Kill, r1, Put", "Heal all, +3 s"],
  deposed: [
    "old, Isolate, +3 s, Get, +3 s, new, Put, +3 s, old, ONE, Get",
    "LINEARIZABLE, Get",
  ],
};

/** Waits until the page has drawn the effect of a click. */
async function settled(page: Page): Promise<void> {
  await page.locator("#root:not([aria-busy=true]) main").waitFor();
}

async function click(
  page: Page,
  clicks: string,
  leaders = new Map<string, string>(),
): Promise<void> {
  for (const word of clicks.split(", ")) {
    if (/^(old|new)$/.test(word) && !leaders.has(word)) {
      leaders.set(
        word,
        (await page.locator(".replica.well", { hasText: "leader" })
          .getAttribute("data-pick"))!,
      );
    }
    const name = leaders.get(word) ?? word;
    if (/^r\d/.test(name)) {
      await page.locator(`[data-pick="${name}"] :is(.handle, .name)`).click();
    } else await page.getByRole("button", { name, exact: true }).click();
    await settled(page);
  }
}

async function solveAll(page: Page): Promise<void> {
  for (const [at, name] of Object.keys(CHALLENGES).entries()) {
    const leaders = new Map<string, string>();
    // Back returns to the start and pauses, so the speed of this machine does not matter.
    await click(page, `Challenge ${at + 1}, Back`);
    for (const [count, clicks] of CLICKS[name]!.entries()) {
      await click(page, `${clicks}, +3 s`, leaders);
      assertEquals(
        await page.locator("#solved").count(),
        count,
        `${name}: ${clicks}`,
      );
      assertEquals(
        await page.locator("#miss").count(),
        1 - count,
        `${name}: ${clicks}`,
      );
    }
    if (name === "stale") {
      assertMatch(
        await page.innerText(".verdict"),
        /Not linearizable.*r3 got blue.*orange/,
      );
    }
    if (["stale", "siblings", "deposed"].includes(name)) {
      await assertAccessible(page);
    }
    await click(page, "Read the manual");
    await page.locator(`dialog #${CHALLENGES[name]!.manual[1]}`).waitFor();
    await page.keyboard.press("Escape");
  }
}

async function seeRaft(page: Page): Promise<void> {
  assertEquals(
    await page.locator(".replica .badge", { hasText: /term \d/ }).count(),
    3,
  );
  await page.evaluate("scrollTo(0, 0)");
  const { y, height } = (await page.locator("svg.raft").boundingBox())!;
  assert(y + height < 600, "the logs are in sight on a laptop");
}

async function repeatLink(page: Page, url: string): Promise<void> {
  await page.getByLabel("Kind of keyspace").selectOption("ring");
  await settled(page);
  await click(
    page,
    "Stop time, Steady load, r2, Slow, Put, +3 s, Add replica, +3 s, Wipe disk, +3 s, Kill, Back, Next message",
  );
  const [hash, time] = [
    await page.innerText("#trace"),
    await page.innerText("time"),
  ];
  await page.waitForURL(
    new RegExp(`at=${Math.round(1000 * parseFloat(time))}&`),
  );
  const link = new URL(page.url()).hash.slice(1);
  await page.goto("about:blank");
  await page.goto(`${url}#${link}`);
  await settled(page);
  assertEquals(await page.innerText("#trace"), hash);
  assertStringIncludes(await page.innerText(".challenge"), "8 of 8 solved");
  const parsed = parseLink(link.split(SOLVED)[0]!, []);
  assert(parsed.ok);
  const run = await Run.start(parsed.value.plan);
  while (run.nowMs < parsed.value.atMs) await run.step();
  assertEquals(run.sim.world.traceHash, hash);
}

/** The link of a picture in the manual opens a page that has the same drawing. */
async function openPictures(page: Page, url: string): Promise<void> {
  for (const [name, { svg, playground }] of Object.entries(PICTURES)) {
    await page.goto("about:blank");
    await page.goto(`${url}#${playground}`);
    await settled(page);
    const drawn = Array.from(
      svg.matchAll(/<text[^>]*>([^<]*)/g),
      ([, text]) => text,
    ).join("|");
    const shown: string[] = [];
    for (const each of await page.locator("svg.picture").all()) {
      shown.push((await each.locator("text").allTextContents()).join("|"));
    }
    // Durations may have changed since the file was drawn.
    const wordsOf = (text: string): string => text.replaceAll(/\b\d+\b/g, "N");
    // The playground draws the whole ring, and not the walk. Both name the replicas that it finds.
    const holders = /\|(r\d, [^|]*)/.exec(drawn)?.[1]?.replaceAll(",", "");
    const isSame = (each: string): boolean =>
      name === "ring"
        ? each.startsWith(`cart|${holders}|`)
        : wordsOf(drawn).includes(wordsOf(each));
    assert(shown.some(isSame), `${name}: ${shown.join("\n")}`);
  }
}

/** With `SCREENSHOTS=FOLDER`, saves the picture of the README. */
async function takeScreenshot(page: Page, url: string): Promise<void> {
  const folder = Deno.env.get("SCREENSHOTS");
  if (folder === undefined) return;
  const actions = [
    "100,isolate,r3",
    "200,put,r1,QUORUM,color,orange",
    "2000,get,r3,ONE,color",
    "2430,get,r1,QUORUM,color",
  ];
  await page.goto("about:blank");
  await page.goto(
    `${url}#seed=1&replicas=3&kind=quorum&challenge=stale&at=2470&do=${
      actions.join("&do=")
    }`,
  );
  await settled(page);
  await page.emulateMedia({ colorScheme: "light" });
  await page.screenshot({
    path: `${folder}/playground.png`,
    clip: { x: 0, y: 0, width: 1300, height: 808 },
  });
}

/** The link stops, and so the page draws, while r2 stores a snapshot. */
async function wipeFollower(page: Page, url: string): Promise<void> {
  await page.goto("about:blank");
  await page.goto(
    `${url}#seed=4&replicas=3&kind=strong&challenge=&at=2560&do=2000,wipe,r2`,
  );
  await settled(page);
  await click(page, "+3 s, r1, Kill, +3 s, r2, Get, +3 s, ONE, Get, +3 s");
  assertMatch(
    await page.innerText(".verdict"),
    /Linearizable so far.*3 requests checked/s,
  );
}

async function refuseMarkup(page: Page, url: string): Promise<void> {
  await page.goto(`${url}#<img src=x onerror=alert(1)>`);
  await page.getByRole("alert").filter({ hasText: "cannot be read" }).waitFor();
  await page.goto(
    `${url}#seed=1&replicas=3&kind=quorum&challenge=&at=500&do=0,put,r1,ALL,color,%3Cimg%20src=x%3E`,
  );
  await page.locator(".versions .chip", { hasText: "<img src=x>" }).nth(2)
    .waitFor();
  assertEquals(await page.locator("img").count(), 0);
  await page.goto(
    `${url}#seed=1&replicas=3&kind=quorum&challenge=&at=500&do=0,put,r1,ALL,color,a%E2%80%AEb`,
  );
  await page.locator(".versions .chip", { hasText: "a\\u202eb" }).nth(2)
    .waitFor();
  assert(
    !(await page.textContent("#root"))!.includes("\u202e"),
    "an override would reverse the text after it",
  );
}

async function useKeyboard(page: Page): Promise<void> {
  await page.emulateMedia({ reducedMotion: "reduce" });
  await page.getByRole("button", { name: "Start over" }).press("Tab");
  await page.keyboard.press("Enter");
  await settled(page);
  assertStringIncludes(
    await page.locator(":focus").getAttribute("aria-label") ?? "",
    "Heal the link between r1 and r2",
  );
  // Each action takes a step of time, in which a message would move.
  const place = (): Promise<string | null> =>
    page.locator("circle.message.write").last().getAttribute("cx");
  await click(page, "Put, Heal all");
  const before = await place();
  await click(page, "Heal all");
  assertEquals(await place(), before);
  await page.locator("circle.message.write").last().press("Enter");
  assertStringIncludes(await page.innerText(".opened"), '"value": "orange"');
}

async function stayInSandbox(page: Page): Promise<void> {
  const { bytes, type, headers } = await unpackPlayground(
    await packPlayground(),
  );
  const body = new TextDecoder().decode(bytes);
  await page.route(
    "**/*",
    (route) => route.fulfill({ body, contentType: type, headers }),
  );
  await page.goto("http://localhost/playground");
  await click(
    page,
    "Challenge 5, Back, r3, Kill, r1, Put, +3 s, r3, Start, +3 s, +3 s, Read the manual, Close, Get",
  );
  await page.waitForURL(/solved=/);
  for (
    const reach of ["sessionStorage", "fetch('/status', { mode: 'no-cors' })"]
  ) {
    assertEquals(
      await page.evaluate(
        `(async () => ${reach})().then(() => "reached", () => "refused")`,
      ),
      "refused",
      reach,
    );
  }
}

browserTest(
  "The playground judges its challenges, repeats a link, keeps text as text, and takes keys",
  async () => {
    const directory = await Deno.makeTempDir({ prefix: "quartet-test-" });
    const browser = await launch();
    try {
      const url = pathToFileURL(await writePlayground(directory)).href;
      const page = await browser.newPage({
        offline: true,
        viewport: { width: 1300, height: 900 },
      });
      const troubles: string[] = [];
      page.on("pageerror", (error) => void troubles.push(error.message));
      page.on(
        "request",
        (request) =>
          void (request.url().startsWith(url) || troubles.push(request.url())),
      );
      await page.goto(url);
      const parts = [
        solveAll,
        seeRaft,
        repeatLink,
        openPictures,
        wipeFollower,
        takeScreenshot,
        refuseMarkup,
        useKeyboard,
      ];
      for (const part of parts) await part(page, url);
      assertEquals(troubles, []);
      await stayInSandbox(page);
    } finally {
      await browser.close();
      await Deno.remove(directory, { recursive: true });
    }
  },
);

/** Defines a test with the playground from a file. */
function playgroundTest(name: string, body: (page: Page, url: string) => Promise<void>): void {
  browserTest(name, async () => {
    const directory = await Deno.makeTempDir({ prefix: "quartet-test-" });
    try {
      await using browser = await launch();
      const page = await browser.newPage({ offline: true, viewport: { width: 1300, height: 900 } });
      await body(page, pathToFileURL(await writePlayground(directory)).href);
    } finally {
      await Deno.remove(directory, { recursive: true });
    }
  });
}

/** The clicks that each hint asks for. `ok` waits for a request, and repeats it while it fails. */
const HINT_CLICKS: Readonly<Record<string, string>> = {
  stale: "r1 r3, r2 r3, Put, ok, r3, ONE, Get",
  back: "r2, Kill, r3, Kill, r1, ONE, Put, ok, r2, Start, QUORUM, Get, ok, r1, Kill, r3, Start, Get, ok",
  lose: "Isolate, ONE, Put, ok, Wipe disk",
  siblings: "Put, ok, r2, Put, ok, Get",
  hint: "r3, Kill, r1, Put, ok, r3, Start",
  read: "r3, Kill, r1, Put, ok, r3, Start, ALL, Get, ok",
  merkle: "r3, Kill, r1, Put, ok, r3, Start",
  deposed: "old, Isolate, election, new, Put, ok, old, Get",
};

playgroundTest("Each hint solves its challenge, also with a reload after each step", async (page, url) => {
  for (const [at, name] of Object.keys(CHALLENGES).entries()) {
    // Begin without solutions, because each reload would replay them.
    await page.goto("about:blank");
    await page.goto(url);
    await page.getByLabel("Speed").selectOption("real time");
    const leaders = new Map<string, string>();
    const steps = [`Challenge ${at + 1}`, ...HINT_CLICKS[name]!.split(", ")];
    for (const [index, step] of steps.entries()) {
      if (step === "election") {
        await page.locator(`.replica.well:not([data-pick=${leaders.get("old")}])`, { hasText: "leader" }).waitFor();
      } else if (step === "ok") {
        const outcome = page.locator(".requests li:first-child button > :last-child", { hasNotText: /waiting|Play/ });
        for (let count = 0; /failed|may have/.test(await outcome.innerText()); count++) {
          assert(count < 100, `${name}: ${steps[index - 1]} keeps failing`);
          await click(page, steps[index - 1]!);
        }
      } else await click(page, step, leaders);
      await page.reload();
      await settled(page);
    }
    await page.locator("#solved").waitFor();
  }
});

const STALE_COPY = "seed=1&replicas=3&kind=quorum&challenge=stale&at=510&do=0,isolate,r3&do=0,put,r1,TWO,color,red";

playgroundTest("A solution counts while time is stopped, and outlasts other links", async (page, url) => {
  await page.goto(`${url}#${STALE_COPY}`);
  await click(page, "r3, ONE, Get");
  while (await page.getByText("press Play").count() > 0) await click(page, "Slow");
  assertEquals(await page.locator("#solved").count(), 1);

  await page.goto(`${url}#seed=1&replicas=3&kind=strong&challenge=&at=100`);
  await page.getByRole("alert").getByText("1 solution from earlier in this tab").waitFor();
  const lost = "seed=1&replicas=3&kind=quorum&challenge=lose&at=900&do=0,isolate,r1&do=0,put,r1,ONE,k,v&do=200,wipe,r1";
  await page.goto(`${url}#${STALE_COPY}${SOLVED}${lost}`);
  await page.getByText("2 of 8 solved").waitFor();
  await page.waitForURL(/solved=.*solved=/);
  await page.reload();
  await page.getByText("2 of 8 solved").waitFor();
});

playgroundTest("On a phone, an opened message, the time's buttons and Solved are in view", async (page, url) => {
  const height = 664;
  await page.setViewportSize({ width: 390, height });
  const assertInView = async (name: string, ...selectors: string[]): Promise<void> => {
    const folder = Deno.env.get("SCREENSHOTS");
    if (folder !== undefined) await page.screenshot({ path: `${folder}/playground-${name}.png` });
    for (const selector of selectors) {
      const box = (await page.locator(selector).boundingBox())!;
      assert(Math.round(box.y) >= 0 && box.y + box.height <= height, `${selector} is at ${box.y}`);
    }
  };
  const next = "button:text('Next message')";
  await page.goto(`${url}#${STALE_COPY}`);
  await settled(page);
  await assertInView("start", next, "svg.cluster");
  await click(page, "Put, Next message");
  await page.locator("circle.message.write").first().press("Enter");
  await settled(page);
  await assertInView("message", next, ".opened");
  await click(page, "Get, +3 s");
  await assertInView("miss", "#miss");
  await click(page, "r3, ONE, Get, +3 s");
  await assertInView("solved", next, "#solved");
  assertEquals(await page.evaluate("document.documentElement.scrollWidth"), 390);
});

playgroundTest("After a reload, the playground suggests a new color, so the first hint works", async (page, url) => {
  await page.goto(url);
  // Back takes back the put of green, so the number of puts does not tell which colors were used.
  await click(page, "Back, Put, +3 s, Put, Back, Put, +3 s");
  await page.waitForURL(/at=6\d{3}&.*purple/);
  await page.reload();
  await settled(page);
  assertEquals(await page.getByLabel("Value").inputValue(), "green");
  await click(page, "Put, +3 s");
  assertEquals(await page.getByLabel("Value").inputValue(), "pink");
  await click(page, "r1 r3, r2 r3, Put, +3 s, r3, ONE, Get, +3 s");
  assertEquals(await page.locator("#solved").count(), 1);
});

playgroundTest("The playground keeps what was typed and done, and says what a new replica waits for", async (page, url) => {
  await page.goto(`${url}#seed=1&replicas=3&kind=siblings&challenge=&at=100`);
  await settled(page);
  await page.getByLabel("Key", { exact: true }).fill("a,b&c=d");
  for (const [id, value] of [["r1", "WWWWW"], ["r2", "orange"], ["r3", "漢字漢字"]]) {
    await click(page, id!);
    await page.getByLabel("Value").fill(value!);
    await page.getByLabel("Value").press("Enter");
    await settled(page);
  }
  await click(page, "+3 s");
  const overflows = await page.evaluate(`[...document.querySelectorAll(".pill")].map(({ children: [box, text] }) =>
    text.getBBox().width > box.getBBox().width)`);
  assertEquals(overflows, Array(11).fill(false));

  await page.getByLabel("Key", { exact: true }).press("Enter");
  await page.locator(".requests li", { hasText: "get a,b&c=d" }).waitFor();
  await page.getByLabel("Key", { exact: true }).fill("typed");
  await page.waitForURL(/key=typed/);
  await page.reload();
  await settled(page);
  assertEquals(await page.getByLabel("Key", { exact: true }).inputValue(), "typed");

  for (const back of [() => click(page, "Back"), () => page.goBack()]) {
    await page.getByLabel("Number of replicas").selectOption("5");
    await page.getByRole("alert").filter({ hasText: "“Back” returns" }).waitFor();
    await page.waitForURL(/replicas=5/);
    await back();
    await page.locator(".requests li", { hasText: "get a,b&c=d" }).waitFor();
  }

  await page.goto(`${url}#seed=1&replicas=3&kind=strong&challenge=&at=5000&do=100,kill,r3&do=1500,add`);
  await page.locator(".verdict", { hasText: /A replica is being added: keys move \(.*r3/ }).waitFor();
  assertEquals(await page.locator("svg.raft text", { hasText: "down" }).allTextContents(), ["r3 down"]);
});
