/** Tests of real replicas that are configured by environment variables (VIEW, IPPORT, K, PORT). @module */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { eventually } from "../../../src/testing/eventually.ts";
import { quartetCommand } from "../../../src/testing/quartet_command.ts";
import { unless } from "../../harness/abilities.ts";
import { LoneMachine } from "../../harness/lone_machine.ts";
import { whyNoNamespaces } from "../../harness/namespaces.ts";
import { pickPort } from "../../harness/ports.ts";
import { binaryUnderTest, runQuartet } from "../../harness/processes.ts";
import {
  ask,
  type Env,
  idOfAddress,
  Members,
  met,
  pickView,
  stop,
  WITHIN_MS,
} from "../../harness/view_members.ts";

Deno.test("With four members and K = 3, three have copies, and a value written through the fourth is readable on all", async () => {
  await using members = new Members();
  const view = pickView(4);
  const children = view.map((own) => members.start({ VIEW: view.join(","), IPPORT: own, K: "3" }));
  await met(view);
  const [first = "", second = "", third = "", proxy = ""] = view;
  const details = await Promise.all(view.map((member) => ask(member, "GET", "/kv-store/get_node_details")));
  assertEquals(details.map(({ json }) => json.replica), ["Yes", "Yes", "Yes", "No"]);
  for (const member of view) {
    const { json } = await ask(member, "GET", "/kv-store/get_all_replicas");
    assertEquals(json, { result: "success", replicas: [first, second, third] });
  }
  const put = await ask(proxy, "PUT", "/kv-store/k", { val: "through the proxy", causal_payload: "" });
  assert([200, 201].includes(put.status), JSON.stringify(put));
  assertEquals([put.json.result, put.json.value], ["success", "through the proxy"]);
  const holders = [first, second, third].map(idOfAddress);
  assert(holders.includes(put.json.node_id), `${put.json.node_id} coordinated, and not one of ${holders}`);
  for (const member of view) {
    const got = await eventually(async () => {
      const answer = await ask(member, "GET", "/kv-store/k");
      return answer.status === 200 ? answer : undefined;
    }, { withinMs: WITHIN_MS, what: `${member} reads the value` });
    assertEquals([got.json.value, got.json.timestamp], ["through the proxy", put.json.timestamp]);
  }
  assertEquals((await ask(first, "PUT", "/kv-store/new", { val: "x", causal_payload: "" })).status, 201);
  assertEquals((await ask(first, "PUT", "/kv-store/new", { val: "y", causal_payload: "" })).status, 200);

  // A read with the causal payload of a write returns this write, on every member.
  let payload = "";
  for (let i = 0; i < 30; i++) {
    const [one = "", next = ""] = [view[i % 4], view[(i + 1) % 4]];
    const cause = await ask(one, "PUT", `/kv-store/t${i}`, { val: "t", causal_payload: payload });
    const read = await ask(
      next,
      "GET",
      `/kv-store/t${i}?causal_payload=${encodeURIComponent(cause.json.causal_payload)}`,
    );
    assertEquals([read.status, read.json.value], [200, "t"], `${next} misses what ${one} wrote`);
    payload = read.json.causal_payload;
    assert(payload > cause.json.causal_payload);
  }

  // A member is paused. Of the next three puts, one may be forwarded to it, but no later one.
  if (Deno.build.os !== "windows") {
    const write = (): ReturnType<typeof ask> =>
      ask(first, "PUT", "/kv-store/new", { val: "x", causal_payload: "" });
    children[1]!.kill("SIGSTOP");
    const lost = (await Promise.all([write(), write(), write()])).filter(({ status }) => status !== 200);
    assert(lost.length <= 1, JSON.stringify(lost));
    for (const { status, json } of lost) {
      assertEquals(status, 504);
      assertMatch(
        json.msg,
        /the put was forwarded to .* may still happen, even if a read misses it/,
      );
    }
    await eventually(async () => (await ask(first, "GET", "/peers/healthcheck")).status === 503, {
      withinMs: WITHIN_MS,
      what: "the paused member is reported as dead",
    });
    for (let count = 0; count < 3; count++) {
      assertEquals((await write()).status, 200);
      assertEquals((await ask(first, "GET", "/kv-store/k")).status, 200);
    }
    children[1]!.kill("SIGCONT");
    await met(view);
  }

  // With fewer than K members left, writes at ONE still succeed.
  for (const child of children.slice(1, 3)) assertEquals((await stop(child)).code, 0);
  assertEquals((await ask(first, "PUT", "/kv-store/new", { val: "z", causal_payload: "" })).status, 200);
  assertEquals(
    [...Deno.readDirSync(`${members.directory}/data`)].map(({ name }) => name).sort(),
    view.map((each) => each.replace(":", "_")),
  );
  const { code, stderr } = await stop(children[0]!);
  assertEquals(code, 0);
  assert(!/anyone who can connect/.test(stderr), "loopback is no reason to warn");
});

Deno.test("With fewer members than K all hold copies, and PORT alone starts a single replica", async () => {
  await using members = new Members();
  const [own = ""] = pickView(1);
  members.start({ VIEW: own, IPPORT: own, K: "3" });
  await met([own]);
  assertEquals((await ask(own, "PUT", "/kv-store/k", { val: "x", causal_payload: "" })).status, 201);
  assertEquals((await ask(own, "GET", "/kv-store/get_all_replicas")).json.replicas, [own]);

  const port = String(pickPort("127.0.0.1"));
  const child = members.start({ PORT: port });
  await met([`127.0.0.1:${port}`]);
  assertEquals(
    (await ask(`127.0.0.1:${port}`, "PUT", "/kv-store/k", { val: "x", causal_payload: "" })).status,
    201,
  );
  assertEquals((await stop(child)).code, 0);
});

Deno.test("An error in the environment ends with 64 and one sentence, and --config or --id override the environment", async () => {
  await using members = new Members();
  const [own = "", other = ""] = pickView(2);
  const cases: readonly (readonly [Env, string[], RegExp])[] = [
    [{ PORT: "abc" }, [], /^error: PORT=abc: invalid port "abc"; allowed: 1 to 55535/],
    [{ VIEW: other, IPPORT: own }, [], /^error: IPPORT=\S+ is not in VIEW=/],
    [{ VIEW: own, IPPORT: own, K: "0" }, [], /^error: K=0 is not a number of replicas/],
    [{ IPPORT: "127.0.0.1:60000" }, [], /^error: IPPORT=127\.0\.0\.1:60000: invalid port "60000"/],
    [
      { IPPORT: own, QUARTET_FAULTS: "true" },
      ["--insecure", "--listen", "0.0.0.0"],
      /^error: QUARTET_FAULTS is set, but no secret is set, .*; set QUARTET_SECRET and QUARTET_TLS on all/,
    ],
    [
      { IPPORT: own },
      ["--listen", "0.0.0.0"],
      /^error: no secret is set, .*, or QUARTET_INSECURE=1 if you trust/,
    ],
    [{ PORT: "7777", QUARTET_HOST: "0.0.0.0" }, [], /^error: no secret is set, and other machines can reach/],
    [
      { IPPORT: own, QUARTET_SECRET: "at least sixteen characters" },
      ["--listen", "0.0.0.0"],
      /^error: tls is not set, .*; add QUARTET_TLS=required in the environment, with a secret from /,
    ],
    [{ IPPORT: own, QUARTET_TLS: "on" }, [], /^error: QUARTET_TLS=on is invalid; allowed: off, /],
    [{ PORT: "7777" }, ["--check"], /^error: --check needs a cluster file/],
    [{ PORT: "7777" }, ["--id", "r1"], /^error: cluster\.toml: no such file/],
    [{ PORT: "7777" }, ["--config", "none.toml"], /^error: none\.toml: no such file/],
  ];
  for (const [env, flags, expected] of cases) {
    const child = members.start(env, ...flags);
    // A replica that starts after all must fail the test, and not hang it.
    const timer = setTimeout(() => child.kill("SIGTERM"), 3 * WITHIN_MS);
    const [{ code }, stderr] = await Promise.all([child.status, new Response(child.stderr).text()]);
    clearTimeout(timer);
    assertEquals(code, 64, stderr);
    assertMatch(stderr, expected);
  }
  assertEquals([...Deno.readDirSync(members.directory)], []);
});

Deno.test("With QUARTET_INSECURE, a start by environment serves other machines without a secret, and warns once", async () => {
  await using members = new Members();
  const port = String(pickPort("0.0.0.0"));
  const own = `127.0.0.1:${port}`;
  const child = members.start({ PORT: port, QUARTET_HOST: "0.0.0.0", QUARTET_INSECURE: "1" });
  await met([own]);
  assertEquals((await ask(own, "PUT", "/kv-store/k", { val: "x", causal_payload: "" })).status, 201);
  const { stderr } = await stop(child);
  assertEquals(stderr.split("warn no secret is set").length, 2, stderr);
});

Deno.test("QUARTET_FAULTS holds for its own member after a join, and does not spread to the other", async () => {
  await using members = new Members();
  const [first = "", second = ""] = pickView(2);
  members.start({ IPPORT: first, QUARTET_FAULTS: "true" });
  members.start({ IPPORT: second });
  await met([first, second]);
  assertEquals((await ask(first, "PUT", "/kv-store/update_view?type=add", { ip_port: second })).status, 200);
  await met([first, second]);
  const delay = (member: string): ReturnType<typeof runQuartet> =>
    runQuartet([
      "client",
      "--connect",
      first.replace(":", ":1"),
      "fault",
      "delay",
      idOfAddress(member),
      "1ms",
    ]);
  const allowed = await delay(first);
  assertEquals(allowed.code, 0, allowed.stderr);
  const refused = await delay(second);
  assertEquals(refused.code, 2, refused.stderr);
  assertStringIncludes(refused.stderr, "restart it with QUARTET_FAULTS=true");
});

Deno.test({
  ...unless(
    await whyNoNamespaces(),
    "A member beyond loopback joins without a restart, and ends the faults of a member without a secret",
  ),
  async fn(): Promise<void> {
    await using machine = await LoneMachine.make();
    const here = machine.directory;
    await machine.run(here, "ip", "address", "add", "192.0.2.1/32", "dev", "lo");
    const replica = quartetCommand(binaryUnderTest(), ["replica"]).flat();
    const start = (...env: string[]): Promise<unknown> =>
      machine.startCommand(
        here,
        ["env", ...env, "QUARTET_INSECURE=1", ...replica, "--log", `${env[0]}.log`],
        "ready",
      );
    await Promise.all([start("PORT=3000", "QUARTET_FAULTS=true"), start("IPPORT=192.0.2.1:3001")]);
    const client = (...words: string[]): ReturnType<typeof runQuartet> =>
      machine.quartet(here, "client", "--connect", "127.0.0.1:13000", ...words);
    const delay = ["fault", "delay", idOfAddress("127.0.0.1:3000"), "1ms", "--for", "10m"];
    assertEquals((await client(...delay)).code, 0);
    const peer = '{"peer_url":"http://192.0.2.1:3001"}';
    const body = ["-H", "Content-Type: application/json", "-d", peer];
    const joined = await machine.run(here, "curl", "-sS", "127.0.0.1:3000/peers", ...body);
    assertStringIncludes(joined.stdout + joined.stderr, "is a member now");
    assertStringIncludes((await client(...delay)).stderr, "they also need QUARTET_SECRET");
    const log = (): string => Deno.readTextFileSync(`${here}/PORT=3000.log`);
    await eventually(() => log().includes("faults healed"), { withinMs: WITHIN_MS, what: "the delay ends" });
  },
});
