/** What the answers of another store prove. @module */
import { assertEquals, assertThrows } from "@std/assert";
import { UsageError } from "../../../src/cli/text/arguments.ts";
import { askStore, HTTP_STORE_FLAGS } from "../../../src/cli/workload/http_store.ts";

Deno.test("A failed put may have happened, unless its connection was refused", async () => {
  const answers = [
    [200, ""],
    [500, ""],
    [404, ""],
    [404, ""],
    [200, '{"a":{"b":"v"}}'],
    [200, "{}"],
  ] as const;
  const seen: string[] = [];
  const server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen: () => {} }, async (request) => {
    const [status, body] = answers[seen.length]!;
    seen.push(`${request.method} ${request.headers.get("content-type")} ${await request.text()}`);
    return new Response(body, { status });
  });
  const url = new URL(`http://127.0.0.1:${server.addr.port}`);
  const put = HTTP_STORE_FLAGS.put.parse('POST /put {"{key}": "{value}"}', "put");
  const ask = (value?: string): Promise<unknown> =>
    askStore({ servers: [url], put, field: "a.b", timeoutMs: 10_000 }, url, { key: "k", value })
      .then(({ exchange: _, ...completion }) => completion);
  const results = [await ask("v"), await ask("v"), await ask("v"), await ask(), await ask(), await ask()];
  await server.shutdown();
  assertEquals(
    [...results, await ask("v")],
    [
      { outcome: "ok" },
      { outcome: "info", code: "HTTP 500" },
      { outcome: "info", code: "HTTP 404" },
      { outcome: "ok" },
      { outcome: "ok", value: "v" },
      { outcome: "info", code: "no text at --field" },
      { outcome: "fail", code: "ECONNREFUSED" },
    ],
  );
  assertEquals(seen[0], 'POST application/json {"k": "v"}');
});

Deno.test("Flags that cannot describe a store are refused", () => {
  const { servers, put } = HTTP_STORE_FLAGS;
  assertThrows(() => servers.parse("localhost:8001"), UsageError, "http://HOST:PORT");
  assertThrows(() => put.parse("/{key}", "put"), UsageError, "METHOD /PATH");
  assertThrows(() => put.parse("PUT /{key}", "put"), UsageError, "{value} is missing");
});
