/** Tests of `/manual`, and of the HTML that it makes of Markdown. Without sockets. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { manualPage, manualTopics } from "../../src/manual/manual.ts";
import { markdownToHtml } from "../../src/http/pages/markdown.ts";
import { StagedApi } from "./staged_api.ts";

const BROWSER = { headers: { Accept: "text/html,application/xhtml+xml,*/*;q=0.8" } };

Deno.test("/manual lists every topic, and each is served as its Markdown", async () => {
  const http = new StagedApi();
  const list = await http.answer("GET", "/manual");
  assertEquals([list.status, list.type], [200, "text/plain; charset=utf-8"]);
  const lines = list.body.trimEnd().split("\n");
  assertEquals(lines, manualTopics().map(({ name, title }) => `/manual/${name}  ${title}`));
  for (const { name } of manualTopics()) {
    const { status, type, body } = await http.answer("GET", `/manual/${name}`);
    assertEquals([status, type, body], [200, "text/plain; charset=utf-8", manualPage(name)]);
  }
  const missing = await http.ask("GET", "/manual/none");
  assertEquals(missing.status, 404);
  assertMatch(missing.json.error.message, /no topic "none"; \/manual lists all topics/);
});

Deno.test("A browser gets the manual as web pages whose links lead to topics", async () => {
  const http = new StagedApi();
  const pages = ["/manual", ...manualTopics().map(({ name }) => `/manual/${name}`)];
  for (const page of pages) {
    const { status, type, body, headers } = await http.answer("GET", page, BROWSER);
    assertEquals([status, type, headers?.Vary], [200, "text/html; charset=utf-8", "Accept"]);
    assertMatch(headers!["Content-Security-Policy"]!, /^default-src 'none'/);
    assertMatch(body, /<h1[ >]/);
    const links = [...body.matchAll(/href="(\/[^"]*)"/g)].map(([, href]) => href!);
    assert(links.length > 0);
    for (const link of links) {
      const [path = "", section] = link.split("#");
      const linked = await http.answer("GET", path, BROWSER);
      assertEquals(linked.status, 200, link);
      if (section !== undefined) assertStringIncludes(linked.body, `id="${section}"`);
    }
  }
});

Deno.test("Markdown becomes HTML, and its text is never markup", () => {
  const markdown = [
    "# Head <i>",
    "Text with `a < b`, a [link](tour.md#x) and an [unknown one](javascript:x).\nSecond line.",
    "- one\n- two\n  more",
    "| a | b |\n| --- | --- |\n| `x\\|y` | **<i>** |",
    "2. second",
    "```console\n$ echo '<b>'\n\n# no heading\n```",
    "<script>",
  ].join("\n\n");
  const html = markdownToHtml(
    markdown,
    (target) => target.startsWith("tour.md") ? "/manual/tour" : undefined,
  );
  assertEquals(html.split("\n"), [
    '<h1 id="head-i">Head &lt;i&gt;</h1>',
    '<p>Text with <code>a &lt; b</code>, a <a href="/manual/tour">link</a> and an unknown one.',
    "Second line.</p>",
    "<ul><li>one</li>",
    "<li>two",
    "  more</li></ul>",
    "<table><tr><th>a</th><th>b</th></tr>",
    "<tr><td><code>x|y</code></td><td><b>&lt;i&gt;</b></td></tr></table>",
    '<ol start="2"><li>second</li></ol>',
    "<pre>$ echo &#39;&lt;b&gt;&#39;".replaceAll("&#39;", "'"),
    "",
    "# no heading",
    "</pre>",
    "<p>&lt;script&gt;</p>",
  ]);
});
