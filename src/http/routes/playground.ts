/** `/playground`: a simulated cluster that runs in the browser. @module */
import { gunzipSync } from "node:zlib";
import { nextTurn } from "../pages/sliced_jobs.ts";
import { htmlResponse } from "../pages/html.ts";
import { textResponse } from "../pages/openapi_responses.ts";
import type { HttpResponse } from "../server/exchange.ts";
import type { Route } from "./route.ts";

/**
 * The page that is served if the playground has not been built. A replica does not build it on request, because
 * anybody could then make the replica download and run the bundler.
 */
const FROM_SOURCES = `<h1>The playground</h1>
<p>The playground is a simulated cluster in one web page. The binary and the npm package serve it here, but this
replica runs from the sources. In their directory, run:</p>
<pre>deno task playground</pre>
<p>With only Node, begin that command with <code>npx -y deno@${Deno.version.deno}</code> in place of <code>deno</code>.</p>
<p>Then reload this page.</p>`;

/** Where `deno task playground` leaves the packed page for replicas that run from the sources. */
export function builtPlaygroundUrl(): URL {
  return new URL("../../../dist/.playground", import.meta.url);
}

/** The cached response, and the modification time of the file that it came from, if any. */
let cached: { readonly builtMs?: number; readonly response: Promise<HttpResponse> } | undefined;

/** The route of the playground. No secret is needed: the page is the same for every cluster. */
export function playgroundRoutes(): Route[] {
  return [{
    method: "GET",
    path: "/playground",
    isOpen: true,
    described: {
      summary: "Open the playground, a simulated cluster in a web page",
      description: "A replica that runs from the sources serves it after `deno task playground`.",
      responses: textResponse("a page that also works from disk", "text/html"),
    },
    answer,
  }];
}

async function answer(): Promise<HttpResponse> {
  const { PACKED_PLAYGROUND: packed } = await import("../pages/packed_playground.ts");
  if (packed === "") return await builtPlayground(builtPlaygroundUrl());
  cached ??= { response: unpackPlayground(packed) };
  return await cached.response;
}

/** The page that is packed in `file` now. If that is missing or incomplete, the page says how to make it. */
export async function builtPlayground(file: URL | string): Promise<HttpResponse> {
  try {
    const builtMs = (await Deno.stat(file)).mtime?.getTime();
    if (cached === undefined || cached.builtMs !== builtMs) {
      cached = { builtMs, response: Deno.readTextFile(file).then(unpackPlayground) };
    }
    return await cached.response;
  } catch {
    cached = undefined;
    return htmlResponse({ title: "quartet playground", body: FROM_SOURCES });
  }
}

/** The response for a packed page. Its body is in bytes, so it is encoded only once for all requests. */
export async function unpackPlayground(packed: string): Promise<HttpResponse> {
  const json = gunzipSync(Uint8Array.fromBase64(packed));
  await nextTurn();
  const parts = JSON.parse(new TextDecoder().decode(json));
  await nextTurn();
  const page = htmlResponse({ ...parts, isSandboxed: true });
  return { ...page, body: "", bytes: new TextEncoder().encode(page.body) };
}
