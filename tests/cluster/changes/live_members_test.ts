/**
 * Tests of `src/start/live_members.ts`: membership changes without a restart, on real processes.
 * @module
 */
import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { eventually } from "../../../src/testing/eventually.ts";
import {
  ask,
  idOfAddress,
  type Json,
  Members,
  met,
  pickView,
  stop,
  WITHIN_MS,
} from "../../harness/view_members.ts";
import { pickPort } from "../../harness/ports.ts";

async function send(
  member: string,
  method: string,
  path: string,
  body: unknown,
): Promise<{ status: number; json: Json }> {
  const headers = { "Content-Type": "application/json" };
  const response = await fetch(`http://${member}${path}`, { method, headers, body: JSON.stringify(body) });
  return { status: response.status, json: await response.json() };
}

Deno.test("A server that was started with PORT for all addresses cannot join others, and says how it can", async () => {
  await using members = new Members();
  const [open, other] = [pickPort("127.0.0.1"), pickPort("127.0.0.1")];
  members.start({ PORT: String(open), QUARTET_HOST: "0.0.0.0", QUARTET_INSECURE: "1" });
  members.start({ PORT: String(other) });
  const view = [open, other].map((port) => `127.0.0.1:${port}`);
  for (const member of view) await met([member]);
  for (const [through, port] of [[view[0]!, other], [view[1]!, open]] as const) {
    const { status, json } = await send(through, "POST", "/peers", { peer_url: `http://127.0.0.1:${port}` });
    assertEquals(status, 503);
    assertStringIncludes(JSON.stringify(json), "start it with IPPORT=ADDRESS:PORT instead");
    assertEquals((await ask(through, "GET", "/peers")).json.peers.length, 1);
  }
});

function change(member: string, type: string, address: string): ReturnType<typeof ask> {
  return ask(member, "PUT", `/kv-store/update_view?type=${type}`, { ip_port: address });
}

Deno.test("POST /peers joins three servers that were started alone with PORT, and an item is readable on all of them", async () => {
  await using members = new Members();
  const ports = [0, 1, 2].map(() => pickPort("127.0.0.1"));
  const view = ports.map((port) => `127.0.0.1:${port}`);
  const children = ports.map((port) => members.start({ PORT: String(port) }));
  for (const member of view) await met([member]);
  const [first = "", second = "", third = ""] = view;
  assertEquals((await send(second, "PUT", "/items/old", { value: 1 })).status, 200);
  for (const port of [ports[0], ports[2]]) {
    const { status, json } = await send(second, "POST", "/peers", { peer_url: `http://0.0.0.0:${port}` });
    assertEquals(status, 200, JSON.stringify(json));
  }
  assertEquals((await send(third, "PUT", "/items/foo", { value: { bar: [1] } })).status, 200);
  for (const member of view) {
    const { json } = await ask(member, "GET", "/peers");
    assertEquals(
      json.peers.map((peer: Json) => [peer.http, peer.alive]),
      view.toSorted().map((each) => [each, true]),
    );
    const got = await eventually(async () => {
      const answer = await ask(member, "GET", "/items/foo");
      return answer.status === 200 ? answer : undefined;
    }, { withinMs: WITHIN_MS, what: `${member} reads the item` });
    assertEquals(got.json.value, { bar: [1] });
    assertEquals((await ask(member, "GET", "/items/old")).json.value, 1);
  }

  // The changes survive a restart. A new server can also join by a request to itself.
  assertEquals((await stop(children[0]!)).code, 0);
  members.start({ PORT: String(ports[0]) });
  await met(view);
  const late = `127.0.0.1:${pickPort("127.0.0.1")}`;
  members.start({ PORT: late.slice(late.indexOf(":") + 1) });
  await met([late]);
  const joined = await send(late, "POST", "/peers", { peer_url: `http://${first}` });
  assertEquals([joined.status, joined.json.alive], [200, 4], JSON.stringify(joined.json));
  assertStringIncludes(joined.json.message, `${ports[0]} is a member now`);
  assertEquals((await ask(late, "GET", "/items/old")).json.value, 1);
});

Deno.test("A member can be added while a client reads an event stream slowly", async () => {
  await using members = new Members();
  const ports = [0, 1].map(() => pickPort("127.0.0.1"));
  const [first = "", second = ""] = ports.map((port) => `127.0.0.1:${port}`);
  for (const port of ports) members.start({ PORT: String(port) });
  await Promise.all([met([first]), met([second])]);
  // More than the buffers of the system take.
  const value = "x".repeat(100_000);
  for (let i = 0; i < 120; i++) {
    assertEquals((await send(first, "PUT", `/items/k${i}`, { value })).status, 200);
  }
  const stream = await fetch(`http://${first}/v1/keyspaces/kv/watch?after=0`);
  assertEquals((await send(first, "POST", "/peers", { peer_url: `http://${second}` })).status, 200);
  assertEquals((await send(first, "PUT", "/items/last", { value: 1 })).status, 200);
  // The change does not end the stream. On a busy machine, the time without reading may.
  const wanted = /"key":"last"|the client does not read its event stream/;
  let text = "";
  for await (const part of stream.body!.pipeThrough(new TextDecoderStream())) {
    text = text.slice(-200) + part;
    if (wanted.test(text)) break;
  }
  assertMatch(text, wanted);
  assertEquals((await ask(first, "GET", "/items/k7")).json.value, value);
});

Deno.test("Only an empty server can be added, and errors name the reason", async () => {
  await using members = new Members();
  const view = pickView(2);
  const [first = "", second = ""] = view;
  for (const own of view) members.start({ IPPORT: own });
  for (const member of view) {
    await met([member]);
    assertEquals((await send(member, "PUT", "/items/k", { value: 1 })).status, 200);
  }
  const add = async (url: unknown): Promise<[number, string]> => {
    const { status, json } = await send(first, "POST", "/peers", { peer_url: url });
    return [status, json.error?.message ?? json.message];
  };
  const conflict = `${second} holds data or has other members; start it with an empty directory`;
  assertEquals(await add(`http://${second}`), [409, conflict]);
  const none =
    "127.0.0.1:1 does not answer like a server that was started with PORT or VIEW, and the same secret and QUARTET_TLS";
  assertEquals(await add("http://127.0.0.1:1"), [503, none]);
  // Without a zone, no system connects to this address.
  assertEquals(await add("http://[fe80::1]/latest"), [503, "[fe80::1]:80 is a link-local address"]);
  for (const wrong of [7, "", "127.0.0.1:1", "ftp://127.0.0.1:1"]) assertEquals((await add(wrong))[0], 400);
  assertEquals(await add(`http://${first}`), [200, `${idOfAddress(first)} is a member now`]);
  const missing = await change(first, "remove", second);
  assertEquals([missing.status, missing.json.result], [404, "error"]);
  assertEquals((await change(first, "replace", second)).status, 400);
  const page = await fetch(`http://${first}/peers`, {
    method: "POST",
    headers: { Origin: "http://example.com" },
    body: JSON.stringify({ peer_url: `http://${second}` }),
  });
  assertEquals(page.status, 403, await page.text());
});

Deno.test("A member is added while two of four are dead, and has all data; then another one is removed", async () => {
  await using members = new Members();
  const all = pickView(5);
  const [first = "", second = "", third = "", , added = ""] = all;
  const view = all.slice(0, 4);
  const children = view.map((own) => members.start({ VIEW: view.join(","), IPPORT: own, K: "3" }));
  await met(view);
  let payload = "";
  for (let i = 0; i < 20; i++) {
    const { json } = await ask(view[i % 4]!, "PUT", `/kv-store/k${i}`, {
      val: `v${i}`,
      causal_payload: payload,
    });
    payload = json.causal_payload;
  }
  for (const child of children.slice(2)) child.kill("SIGKILL");
  members.start({ IPPORT: added });
  await met([added]);
  await eventually(async () => (await ask(first, "GET", "/peers/healthcheck")).json.dead?.length === 2, {
    withinMs: WITHIN_MS,
    what: "the dead members are reported",
  });
  const { status, json } = await change(first, "add", added);
  assertEquals([status, json.msg, json.number_of_nodes], [200, "success", 3], JSON.stringify(json));
  const replicas = (await ask(first, "GET", "/kv-store/get_all_replicas")).json.replicas;
  assertEquals(replicas, [first, second, third]);
  for (let i = 0; i < 20; i++) {
    const got = await ask(added, "GET", `/kv-store/k${i}?causal_payload=${encodeURIComponent(payload)}`);
    assertEquals([got.status, got.json.value], [200, `v${i}`]);
  }
  // A member that missed the change learns of it when it returns.
  members.start({ VIEW: view.join(","), IPPORT: third, K: "3" });
  await eventually(async () => (await ask(added, "GET", "/peers/healthcheck")).json.dead?.length === 1, {
    withinMs: WITHIN_MS,
    what: "the returned member is connected to the new one",
  });
  const removed = await change(second, "remove", first);
  assertEquals([removed.status, removed.json.result, removed.json.number_of_nodes], [200, "success", 3]);
  for (let i = 0; i < 20; i++) {
    const got = await ask(added, "GET", `/kv-store/k${i}`);
    assertEquals([got.status, got.json.value], [200, `v${i}`]);
  }
  assertEquals((await ask(first, "GET", "/kv-store/k1")).status, 404);
  assertEquals((await stop(children[0]!)).code, 0);
});

Deno.test("While members are added and removed, no HTTP request fails, and sessions see their writes", async () => {
  await using members = new Members();
  const all = pickView(4);
  const [first = "", second = "", , added = ""] = all;
  const view = all.slice(0, 3);
  for (const own of view) members.start({ VIEW: view.join(","), IPPORT: own, K: "2" });
  members.start({ IPPORT: added });
  await met(view);
  await met([added]);
  let isOver = false;
  /** One client that writes and reads its own keys through all members in turn. Returns the last payload. */
  const write = async (client: number): Promise<string> => {
    let payload = "";
    for (let i = 0; !isOver; i++) {
      const path = `/kv-store/${client}-${i}`;
      const put = await ask(view[i % 3]!, "PUT", path, { val: `${i}`, causal_payload: payload });
      assertEquals(put.status, 201, JSON.stringify(put.json));
      payload = put.json.causal_payload;
      const read = `${path}?causal_payload=${encodeURIComponent(payload)}`;
      const got = await ask(view[(i + 1) % 3]!, "GET", read);
      assertEquals([got.status, got.json.value], [200, `${i}`], JSON.stringify(got.json));
    }
    return payload;
  };
  const clients = [0, 1, 2, 3].map(write);
  for (const [type, through, address] of [["add", first, added], ["remove", second, added]] as const) {
    const { status, json } = await change(through, type, address);
    assertEquals([status, json.number_of_nodes], [200, type === "add" ? 4 : 3], JSON.stringify(json));
  }
  isOver = true;
  const payloads = await Promise.all(clients);
  const got = await ask(first, "GET", `/kv-store/0-0?causal_payload=${encodeURIComponent(payloads[0]!)}`);
  assertEquals(got.json.value, "0");
});
