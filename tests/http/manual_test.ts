/** Tests of `/manual`, its search, and the HTML that it makes of Markdown. Without sockets. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { commandHelp } from "../../src/cli/command_help.ts";
import { loadHelp } from "../../src/cli/replica/load_help.ts";
import { VERBS } from "../../src/cli/verb_table.ts";
import { type Figure, markdownToHtml, sectionsOf } from "../../src/http/pages/markdown.ts";
import { ManualSite } from "../../src/http/manual/site.ts";
import { nextTurn } from "../../src/http/pages/sliced_jobs.ts";
import { manualText, manualTopics } from "../../src/manual/manual.ts";
import { METHODS } from "../client/library/doc_examples.ts";
import { runQuartet } from "../harness/processes.ts";
import { StagedApi } from "./staged_api.ts";
import { eventually } from "../../src/testing/eventually.ts";

const BROWSER = { headers: { Accept: "text/html,application/xhtml+xml,*/*;q=0.8" } };

/** The part of a web page between the lists at its sides. */
async function mainOf(target: string): Promise<string> {
  const { status, body } = await new StagedApi({ loadHelp }).answer("GET", target, BROWSER);
  assertEquals(status, 200, target);
  return /<main>[^]*<\/main>/.exec(body)![0];
}

/** The addresses of the results, without `/manual/`. */
async function search(query: string): Promise<string[]> {
  const html = await mainOf(`/manual?${new URLSearchParams({ q: query })}`);
  return [...html.matchAll(/<li><a href="\/manual\/([^"]*)"/g)].map(([, href]) => href!);
}

Deno.test("/manual lists every topic, and each is served as its Markdown", async () => {
  const http = new StagedApi();
  const list = await http.answer("GET", "/manual");
  assertEquals([list.status, list.type], [200, "text/plain; charset=utf-8"]);
  const lines = list.body.trimEnd().split("\n");
  assertEquals(lines, manualTopics().map(({ name, title }) => `/manual/${name}  ${title}`));
  for (const { name } of manualTopics()) {
    const { status, type, body } = await http.answer("GET", `/manual/${name}`);
    assertEquals([status, type, body], [200, "text/plain; charset=utf-8", manualText(name)]);
  }
  const missing = await http.ask("GET", "/manual/none");
  assertEquals(missing.status, 404);
  assertMatch(missing.json.error.message, /no topic "none"; \/manual lists all topics/);
});

Deno.test("A browser gets the manual as web pages whose links lead to pages and headings", async () => {
  const http = new StagedApi({ loadHelp });
  const bodies = new Map<string, string>();
  const links = new Set(["/manual"]);
  for (const link of links) {
    const [path = "", section] = link.split("#");
    if (!bodies.has(path)) {
      const { status, type, body, headers } = await http.answer("GET", path, BROWSER);
      assertEquals([status, type, headers?.Vary], [200, "text/html; charset=utf-8", "Accept"], link);
      assertMatch(headers!["Content-Security-Policy"]!, /^default-src 'none'/);
      assertMatch(body, /<h1[ >]/);
      bodies.set(path, body);
      for (const [, href] of body.matchAll(/href="((?:\/manual|#)[^"]*)"/g)) {
        links.add(href!.startsWith("#") ? path + href : href!);
      }
    }
    assert(section === undefined || bodies.get(path)!.includes(` id="${section}"`), link);
  }
  assertEquals(bodies.size, 1 + manualTopics().length + [...commandHelp()].length);
});

Deno.test("The manual serves the help that the commands print", async () => {
  const http = new StagedApi({ loadHelp });
  for (const words of [["client", "keyspace"], ["replica", "verify"]]) {
    const { body } = await http.answer("GET", `/manual/quartet-${words.join("-")}`);
    assertEquals(body, (await runQuartet([...words, "--help"])).stdout);
  }
  for (const { name } of VERBS) assertStringIncludes(await mainOf(`/manual/quartet-client-${name}`), "Usage");
  const fault = await mainOf("/manual/quartet-client-fault");
  assertStringIncludes(fault, "<tr><td><code>heal</code></td><td>ends all faults");
  assertStringIncludes(fault, '<a href="/manual/quartet-help-environment"><code>quartet help environment<');
});

Deno.test("The web page of a command has every character of its help", () => {
  const bare = (text: string): string => text.toLowerCase().replaceAll(/[\s–]/g, "");
  for (const { command, text, markdown } of commandHelp()) {
    const [, ...sections] = sectionsOf(markdown);
    const shown = sections.map(({ heading, passages }) => heading + passages.join("")).join("");
    assertEquals(bare(shown), bare(text.slice(text.search(/^[A-Z ]+$/m))), command);
  }
});

Deno.test("The search answers whole questions among its first results", async () => {
  const questions: readonly (readonly [string, RegExp])[] = [
    ["Why can a get at ONE miss a put at QUORUM?", /^(concepts|guarantees)#.*(level|quorum)/],
    ["Why is QUORUM not linearizable?", /^(concepts|guarantees)#.*lineariz/],
    ["My increment timed out; what now?", /^failures#/],
    ["How do I delete a keyspace, and can I undo that?", /keyspace/],
    ["What does exit code 6 mean?", /#.*exit-code/],
    ["How do I back up my data?", /^backup/],
    ["What is a tombstone?", /^glossary#eventual/],
    ["What is a term?", /^glossary#strong/],
    ["What does no_leader mean?", /^troubleshooting#what-no_leader/],
    ["How do I stop the cluster?", /^operation#stop/],
    ["How do I change the number of copies?", /^reconfiguration#change-the-number/],
    ["Can I lose data at ONE?", /^guarantees#can-i-lose/],
    ["split brain", /^concepts#/],
    ["CAP theorem", /^concepts#/],
    ["connection refused", /^troubleshooting#connection-refused/],
    ["address already in use", /^troubleshooting#address/],
    ["QuartetSlowSyncs", /^monitoring#alerts/],
    ["SETNX", /^client#coming-from/],
    ["hot reload", /^frameworks#one-client/],
    ["linearisable", /lineariz/],
    ["replace a dead node", /#one-machine-is-lost/],
    ["replace a dead server", /#one-machine-is-lost/],
    ["replace a failed replica", /#one-machine-is-lost/],
    ["replica permanently offline", /#one-machine-is-lost/],
    ["node won't come back", /#one-machine-is-lost/],
    ["hardware failure", /#one-machine-is-lost/],
    ["my server crashed", /#one-machine-is-lost/],
    ["replace a broken drive", /#one-disk-is-lost/],
    ["add a node", /#add-or-remove/],
    ["decommission a server", /#add-or-remove/],
    ["reboot a server", /^operation#stop-and-restart/],
    ["corrupt data", /#.*damaged-data/],
    ["failover", /#fail-over/],
  ];
  for (const [question, answer] of questions) {
    const first = (await search(question)).slice(0, 3);
    assert(first.some((href) => answer.test(href)), `${question} ${first}`);
  }
  assertMatch(await mainOf("/manual?q=exit+code+6"), /<p><mark>6<\/mark> – /);
  assertEquals(await search("xylophone"), []);
});

Deno.test("The search finds each method of the client among its first results", async () => {
  for (const method of METHODS) {
    const first = (await search(method)).slice(0, 3);
    assert(first.includes(`reference#${method.replace(".", "").toLowerCase()}`), `${method} ${first}`);
  }
});

Deno.test("A query stays text, and none is an error", async () => {
  const http = new StagedApi({ loadHelp });
  const query = encodeURIComponent('"></title><img src=x> Promise<number>');
  const { body } = await http.answer("GET", `/manual?q=${query}`, BROWSER);
  assertStringIncludes(body, 'value="&quot;&gt;&lt;/title&gt;&lt;img src=x&gt; Promise&lt;number&gt;"');
  assertStringIncludes(body, "<mark>Promise</mark>&lt;<mark>number</mark>&gt;");
  assertEquals(body.match(/<img|<number|<\/title>/g), ["</title>"]);
  for (const odd of ["q=%ff%", "q=", "q=the", "q=a&q=b", "other=1", "q=constructor+__proto__", "q=(*["]) {
    await mainOf(`/manual?${odd}`);
    assertEquals(await http.answer("GET", `/manual?${odd}`), await http.answer("GET", "/manual"));
  }
});

Deno.test("The search reads only the start of a long query", async () => {
  assertEquals(await search(`${"xylophone ".repeat(5000)} quorum`), []);
  const unknown = Array.from({ length: 12 }, (_, index) => `x${index}y`);
  assertEquals(await search(`${unknown.join(" ")} quorum`), []);
});

Deno.test("Markdown becomes HTML, and its text is never markup", () => {
  const targets = { link: (target: string) => target === "tour.md" ? "/manual/tour" : undefined };
  const cases: readonly (readonly [markdown: string, html: string])[] = [
    ["# Head <i>", '<h1 id="head-i">Head &lt;i&gt;</h1>'],
    ["## `a_b`, c\n## `a_b`, c", '<h2 id="a_b-c-1">'],
    ["[one](tour.md), [two](javascript:x)", '<p><a href="/manual/tour">one</a>, two</p>'],
    ["`a < b`", "<code>a &lt; b</code>"],
    ["| a |\n| --- |\n| `x\\|y` **<i>** |", "<td><code>x|y</code> <strong>&lt;i&gt;</strong></td>"],
    ["```console\n<b>\n\n# no heading\n```", "&lt;b&gt;\n\n# no heading</pre>"],
    ["<script>\nx</script>", "<p>&lt;script&gt;\nx&lt;/script&gt;</p>"],
    ["![A <b>](http://elsewhere/a.png)", "<p>A &lt;b&gt;</p>"],
  ];
  for (const [markdown, html] of cases) assertStringIncludes(markdownToHtml(markdown, targets), html);
});

Deno.test("A picture becomes a figure with its caption, and a link to its run", () => {
  const picture = (): Figure => ({ svg: "<svg/>", href: "/playground#a&b" });
  assertEquals(
    markdownToHtml('![A "get"\nat `ONE`.](pictures/a.svg)', { picture }),
    `<figure><img src="data:image/svg+xml;base64,${btoa("<svg/>")}" alt="A &quot;get&quot; at ONE.">` +
      "<figcaption>A &quot;get&quot;\nat <code>ONE</code>. " +
      '<a href="/playground#a&amp;b">Open this run in the playground</a></figcaption></figure>\n',
  );
});

Deno.test("The event loop runs many times during the first view of a page", async () => {
  const { now } = performance;
  let nowMs = 0;
  performance.now = () => ++nowMs;
  using _clock = { [Symbol.dispose]: () => void (performance.now = now) };
  let isMade = false;
  let turnCount = 0;
  new ManualSite([]).page("concepts").then(() => isMade = true);
  for (; !isMade; turnCount++) await nextTurn();
  assert(turnCount > 10, `${turnCount} turns`);
});

Deno.test("Searches take turns with the event loop", async () => {
  const site = new ManualSite([]);
  let turn = 0;
  const timer = setInterval(() => turn++);
  const turns = await Promise.all(Array.from({ length: 10 }, () => site.front("q=hint").then(() => turn)));
  clearInterval(timer);
  assert(new Set(turns).size > 3, `the searches ended in the turns ${turns}`);
  assert(site.hasIndex);
});

Deno.test("An index that nobody uses is freed, also while its last search runs", async () => {
  const site = new ManualSite([], 1);
  assertStringIncludes((await site.front("q=hint")).body, "<mark>");
  await eventually(() => !site.hasIndex, { withinMs: 60_000, what: "the index is freed" });
});
