/** Tests of who may send requests: `src/http/access.ts`. Without sockets. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { StagedApi } from "./staged_api.ts";

const KEY = "/v1/keyspaces/main/keys/7";

Deno.test("No body is accepted without the secret, even on open paths", () => {
  const { api } = new StagedApi({ secret: "correct horse battery" });
  const refusal = (path: string, headers: Readonly<Record<string, string>>): number | undefined =>
    api.refusal({ path, headers: new Map(Object.entries(headers)) })?.status;
  assertEquals(refusal("/healthz", {}), undefined);
  assertEquals(refusal("/healthz", { "content-length": "0" }), undefined);
  assertEquals(refusal("/healthz", { "content-length": "6000000" }), 413);
  assertEquals(refusal("/openapi.json", { "transfer-encoding": "chunked" }), 413);
  assertEquals(refusal("/v1/status", { "content-length": "6000000" }), 401);
});

Deno.test("A replica on loopback accepts only local names as Host, and allows no other origin", async () => {
  const http = new StagedApi({ host: "127.5.5.5" });
  const status = async (host: string): Promise<number> =>
    (await http.ask("GET", "/healthz", { headers: { host } })).status;
  const own = [
    "localhost",
    "LOCALHOST:80",
    "127.0.0.1:8411",
    "127.5.5.5",
    "[::1]:8411",
    "0.0.0.0:8411",
    "[::]",
  ];
  for (const host of own) {
    assertEquals(await status(host), 200, host);
  }
  for (
    const host of [
      "evil.example",
      "127.0.0.1.evil.example",
      "localhost.evil.example:80",
      "localhost@evil",
      "",
      "10.0.0.1",
      "::1",
    ]
  ) assertEquals(await status(host), 400, host);
  const answer = await http.answer("GET", "/healthz", { headers: { origin: "https://evil.example" } });
  assertEquals(Object.keys(answer.headers ?? {}).filter((name) => /^access-control/i.test(name)), []);
  const open = new StagedApi({ host: "10.0.0.1", secret: "correct horse battery" });
  assertEquals((await open.ask("GET", "/healthz", { headers: { host: "lab.example" } })).status, 200);
});

Deno.test("A POST from a page of another site is rejected, in the format of the path", async () => {
  const http = new StagedApi();
  const headers = { origin: "https://evil.example" };
  const batch = await http.ask("POST", "/v1/batch", { headers, body: [{ op: "get", key: 1 }] });
  assertEquals([batch.status, batch.json.error.code], [403, "malformed_request"]);
  const { status, json } = await http.ask("POST", "/kv-store/k", { headers });
  assertEquals([status, json.result], [403, "error"]);
  const api = (await http.ask("GET", "/openapi.json")).json;
  assert("403" in api.paths["/v1/batch"].post.responses);
});

Deno.test("A replica on loopback also accepts the names in http_hosts", async () => {
  const http = new StagedApi({ httpHosts: ["kv.example.com"] });
  const status = async (host: string): Promise<number> =>
    (await http.ask("GET", "/healthz", { headers: { host } })).status;
  for (const host of ["kv.example.com", "KV.Example.com:443", "kv.example.com.", "localhost"]) {
    assertEquals(await status(host), 200, host);
  }
  for (const host of ["example.com", "a.kv.example.com", "kv.example.com.evil.example"]) {
    assertEquals(await status(host), 400, host);
  }
  const refused = await http.ask("GET", "/healthz", { headers: { host: "evil.example" } });
  assertMatch(refused.json.error.message, /http_hosts/);
});

Deno.test("A secret with accents is accepted in UTF-8 and in Latin-1", async () => {
  const secret = "p\u00e4ssw\u00f6rter f\u00fcr alle";
  const http = new StagedApi({ secret });
  const status = async (token: string): Promise<number> =>
    (await http.ask("GET", "/v1/status", { headers: { authorization: `Bearer ${token}` } })).status;
  const asUtf8 = (text: string): string => String.fromCharCode(...new TextEncoder().encode(text));
  assertEquals([await status(secret), await status(asUtf8(secret))], [200, 200]);
  assertEquals(
    [await status(asUtf8(asUtf8(secret))), await status(secret.replace("\u00e4", "a"))],
    [401, 401],
  );
  const cyrillic = new StagedApi({
    secret: "\u043f\u0430\u0440\u043e\u043b\u044c \u0434\u043b\u044f \u0432\u0441\u0435\u0445",
  });
  const headers = {
    authorization: `Bearer ${
      asUtf8("\u043f\u0430\u0440\u043e\u043b\u044c \u0434\u043b\u044f \u0432\u0441\u0435\u0445")
    }`,
  };
  assertEquals((await cyrillic.ask("GET", "/v1/status", { headers })).status, 200);
});

Deno.test("All paths need the secret, except health, the description and the manual", async () => {
  const secret = "correct h\u00f6rse battery";
  const http = new StagedApi({ secret });
  for (
    const path of ["/healthz", "/readyz", "/openapi.json", "/docs", "/manual", "/manual/tour", "/playground"]
  ) {
    assertEquals((await http.answer("GET", path)).status, 200, path);
  }
  const asUtf8 = String.fromCharCode(...new TextEncoder().encode(secret));
  const get = (headers: Record<string, string>): ReturnType<StagedApi["ask"]> =>
    http.ask("GET", KEY, { headers });
  const wrong: readonly (readonly [Record<string, string>, string])[] = [
    [{}, "is missing"],
    [{ authorization: `Basic ${asUtf8}` }, "is missing"],
    [{ authorization: "Bearer " }, "is missing"],
    [{ authorization: `Bearer ${asUtf8.slice(1)}` }, "is wrong"],
    [{ authorization: `Bearer ${asUtf8}x` }, "is wrong"],
  ];
  for (const [headers, what] of wrong) {
    const { status, json, headers: given } = await get(headers);
    assertEquals(
      [status, json.error.code, given["WWW-Authenticate"]],
      [401, "unauthorized", 'Bearer realm="quartet"'],
    );
    assertEquals(json.error.message, `the cluster's secret ${what}; send Authorization: Bearer SECRET`);
  }
  for (const path of ["/metrics", "/v1/status", "/peers", "/nothing", "/healthz/", "/kv-store/a"]) {
    assertEquals((await http.ask("GET", path)).status, 401, path);
  }
  assertEquals(http.requests, []);
  assertEquals((await get({ authorization: `bearer  ${asUtf8}` })).status, 404);
  assertEquals(JSON.parse((await http.answer("GET", "/openapi.json")).body).security, [{ secret: [] }]);
});
