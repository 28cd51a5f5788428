/** `/playground`: a simulated cluster that runs in the browser. @module */
import { htmlResponse } from "../pages/html.ts";
import { textResponse } from "../pages/openapi_responses.ts";
import type { HttpResponse } from "../server/exchange.ts";
import type { Route } from "./route.ts";

/** A replica does not make the page itself. Why: anybody could then make it download and run the bundler. */
const FROM_SOURCES = `<h1>The playground</h1>
<p>The playground is a simulated cluster in one web page. The binary and the npm package serve it here, but this
replica runs from the sources. In their directory, run:</p>
<pre>deno task playground</pre>
<p>Then open <code>dist/playground.html</code> in your browser.</p>`;

let response: Promise<HttpResponse> | undefined;

/** The route of the playground. No secret is needed: the page is the same for every cluster. */
export function playgroundRoutes(): Route[] {
  return [{
    method: "GET",
    path: "/playground",
    isOpen: true,
    described: {
      summary: "Open the playground, a simulated cluster in a web page",
      description: "A replica that runs from the sources tells how to make the page instead.",
      responses: textResponse("a page that also works from disk", "text/html"),
    },
    answer: () => response ??= load(),
  }];
}

async function load(): Promise<HttpResponse> {
  const { PACKED_PLAYGROUND: packed } = await import("../pages/packed_playground.ts");
  if (packed === "") return htmlResponse({ title: "quartet playground", body: FROM_SOURCES });
  return await unpackPlayground(packed);
}

/** The response for a packed page. Its body is in bytes, so it is encoded only once for all requests. */
export async function unpackPlayground(packed: string): Promise<HttpResponse> {
  const json = new Blob([Uint8Array.fromBase64(packed)]).stream().pipeThrough(
    new DecompressionStream("gzip"),
  );
  const page = htmlResponse({ ...await new Response(json).json(), isSandboxed: true });
  return { ...page, body: "", bytes: new TextEncoder().encode(page.body) };
}
