/** Tests of the dashboard's login page in a real browser. They run the commands that the page names. @module */
import { assert, assertEquals } from "@std/assert";
import type { Page } from "playwright-core";
import { quartetCommand } from "../../src/testing/quartet_command.ts";
import { PATIENT } from "../harness/cluster_file.ts";
import { binaryUnderTest, LocalCluster } from "../harness/processes.ts";
import { assertAccessible, browserTest, launch } from "./chromium.ts";

const SECRET = "9f8e7d6c correct horse battery";

/** Runs a command line that begins with `quartet` in the directory of a cluster, and returns its output. */
async function run({ directory }: LocalCluster, line: string): Promise<string> {
  const [name, ...words] = line.split(" ");
  assertEquals(name, "quartet");
  const [command, args] = quartetCommand(binaryUnderTest(), words);
  const env = { NO_COLOR: "1", XDG_STATE_HOME: `${directory}/state` };
  const { code, stdout, stderr } = await new Deno.Command(command, { args: [...args], cwd: directory, env }).output();
  assertEquals(code, 0, new TextDecoder().decode(stderr));
  return new TextDecoder().decode(stdout);
}

/** Opens the login page, checks that it contains none of `hidden`, and returns the command that it names. */
async function commandOfLogin(page: Page, url: string, hidden: readonly string[]): Promise<string> {
  await page.goto(url);
  await page.locator(".login").waitFor();
  const html = await page.content();
  assertEquals(hidden.filter((text) => html.includes(text)), []);
  await assertAccessible(page);
  const commands = await page.locator(".login .command").allTextContents();
  assertEquals(commands.length, 1);
  return commands[0]!;
}

async function saveScreenshot(page: Page, name: string): Promise<void> {
  const folder = Deno.env.get("SCREENSHOTS");
  if (folder !== undefined) await page.screenshot({ path: `${folder}/${name}.png` });
}

function linkIn(output: string): URL {
  const [link] = /http\S+#secret=\S+/.exec(output) ?? [];
  assert(link !== undefined, output);
  return new URL(link);
}

browserTest("The login page of a private cluster names the command that prints its link", async () => {
  await using cluster = await LocalCluster.create({ replicas: 1, http: true, settings: PATIENT });
  await using browser = await launch();
  const page = await browser.newPage();
  const first = linkIn(await run(cluster, "quartet replica --local -d --private"));
  try {
    const command = await commandOfLogin(page, first.origin, [cluster.directory, first.hash.split("=")[1]!]);
    await page.goto(linkIn(await run(cluster, command)).href);
    await page.locator(".verdict", { hasText: "1 of 1" }).waitFor();

    await run(cluster, "quartet replica --local restart r1");
    await page.locator("[role=alert]", { hasText: "until it stops or restarts" }).waitFor();
    await saveScreenshot(page, "login-private");
    await page.goto(linkIn(await run(cluster, command)).href);
    await page.locator(".verdict", { hasText: "1 of 1" }).waitFor();
  } finally {
    await run(cluster, "quartet replica --local stop");
  }
});

browserTest("The login page of a cluster with its own secret names the command that prints a token", async () => {
  await using cluster = await LocalCluster.create({ replicas: 1, http: true, settings: PATIENT, top: { secret: SECRET } });
  await using browser = await launch();
  const page = await browser.newPage();
  const [url] = /http:\S+/.exec(await run(cluster, "quartet replica --local -d"))!;
  try {
    const command = await commandOfLogin(page, url, [cluster.directory, SECRET]);
    await saveScreenshot(page, "login-secret");
    await page.getByLabel("Token").fill(/quartet-token\.\S+/.exec(await run(cluster, command))![0]);
    await page.keyboard.press("Enter");
    await page.locator(".verdict", { hasText: "1 of 1" }).waitFor();
  } finally {
    await run(cluster, "quartet replica --local stop");
  }
});
