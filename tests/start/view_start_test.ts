/** Tests of `src/start/view_start.ts`: configuration from the environment, and its errors. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { basename } from "@std/path";
import { hasView, idOf, isLinkLocal, parseView, type ViewStart } from "../../src/start/view_start.ts";

type Env = Readonly<Record<string, string>>;

function started(env: Env): ViewStart {
  const view = parseView(new Map(Object.entries(env)));
  assert(view.ok, JSON.stringify(view));
  return view.value;
}

function problem(env: Env): string {
  const view = parseView(new Map(Object.entries(env)));
  return view.ok ? "no problem" : view.failure;
}

Deno.test("Link-local addresses are those of 169.254.0.0/16 and fe80::/10", () => {
  const addresses = [
    "169.254.1.2:80",
    "[fe80::1]:80",
    "[FEBF::1]:80",
    "169.25.4.1:80",
    "[fec0::1]:80",
    "10.0.0.1:80",
  ];
  assertEquals(addresses.map(isLinkLocal), [true, true, true, false, false, false]);
});

const VIEW = "10.0.0.20:8080,10.0.0.3:8080,10.0.0.21:8080,10.0.0.20:8079";

Deno.test("Members are sorted by address, and the first K hold copies", () => {
  const { config, id, dataDirectory } = started({ VIEW, IPPORT: "10.0.0.3:8080", K: "3" });
  assertEquals(id, "010-000-000-003_08080");
  assertEquals(basename(dataDirectory), "10.0.0.3_8080");
  assertEquals(config.members.map(({ http, host, port }) => `${http!.host}:${http!.port} ${host}:${port}`), [
    "10.0.0.3:8080 10.0.0.3:18080",
    "10.0.0.20:8079 10.0.0.20:18079",
    "10.0.0.20:8080 10.0.0.20:18080",
    "10.0.0.21:8080 10.0.0.21:18080",
  ]);
  const keyspace = config.keyspaces.get("kv")!;
  assertEquals(
    [config.defaultKeyspace, config.httpKeyspace, config.keyspaces.size, config.faults],
    ["kv", "kv", 1, false],
  );
  const { keys, partitioner, replication, defaultLevel, coordination } = keyspace;
  assertEquals(
    [keys, partitioner, replication, defaultLevel, coordination],
    ["text", "all", 3, "ONE", "spread"],
  );
  const others = started({ VIEW: VIEW.split(",").reverse().join(" , "), IPPORT: "10.0.0.21:8080", K: "3" });
  assertEquals(others.config, config, "the order of VIEW does not matter");
});

Deno.test("With fewer members than K, or without K, all hold copies; a single member needs no VIEW", () => {
  const copies = (env: Env): number => started(env).config.keyspaces.get("kv")!.replication;
  assertEquals(copies({ VIEW, IPPORT: "10.0.0.3:8080", K: "9" }), 4);
  assertEquals(copies({ VIEW, IPPORT: "10.0.0.3:8080" }), 4);
  assertEquals(copies({ IPPORT: "10.0.0.3:8080", K: "3", VIEW: "" }), 1);
  const alone = started({ PORT: "7777" });
  assertEquals(alone.config.members, [{
    id: "127-000-000-001_07777",
    host: "127.0.0.1",
    port: 17_777,
    http: { host: "127.0.0.1", port: 7777 },
  }]);
  assertEquals(basename(alone.dataDirectory), "127.0.0.1_7777");
  const open = started({ PORT: "7777", QUARTET_HOST: "0.0.0.0" });
  assertEquals(open.config.members.map(({ host, http }) => [host, http!.host]), [["0.0.0.0", "0.0.0.0"]]);
  assertEquals(
    started({ IPPORT: "10.0.0.3:8080", PORT: "1", QUARTET_HOST: "0.0.0.0" }),
    started({ IPPORT: "10.0.0.3:8080" }),
  );
});

Deno.test("Blanks, carriage returns and the case of host names are ignored", () => {
  const plain = started({ VIEW: "node1:8080,node2:8080", IPPORT: "node1:8080", K: "1" });
  assertEquals(started({ VIEW: "node1:8080,node2:8080\r", IPPORT: " node1:8080\r", K: "1\r" }), plain);
  assertEquals(started({ VIEW: "node1:8080,node2:8080,NODE2:8080", IPPORT: "Node1:8080", K: "1" }), plain);
  const typed = started({ VIEW: "Node1:8080,node2:8080", IPPORT: "node1:8080" });
  assertEquals(typed.config.members.map(({ host }) => host).sort(), ["node1", "node2"]);
  assert(typed.config.members.some(({ id }) => id === typed.id));
  assertEquals(started({ PORT: "7777\r" }), started({ PORT: "7777" }));
});

Deno.test("Ids are made from addresses, sort like them, and are valid for each address", () => {
  const places = [
    { host: "9.0.0.1", port: 80 },
    { host: "10.0.0.1", port: 9 },
    { host: "10.0.0.1", port: 10 },
    { host: "10.0.0.2", port: 1 },
  ];
  const ids = places.map(idOf);
  assertEquals([...ids].sort(), ids);
  for (
    const host of [
      "localhost",
      "::1",
      "fe80::1:2:3:4:5:6:7",
      "-x",
      "A.Very.Long.Name.Of.A.Machine.example",
      "a_b",
      "a-b",
      "a.b",
    ]
  ) assertMatch(idOf({ host, port: 55_535 }), /^[a-z0-9][a-z0-9_-]{0,31}$/);
  assertEquals(new Set(["a_b", "a-b", "a.b"].map((host) => idOf({ host, port: 1 }))).size, 3);
});

Deno.test("An error is one sentence with the variable, its value and the allowed values", () => {
  const cases: readonly (readonly [Env, RegExp])[] = [
    [{ PORT: "abc" }, /^PORT=abc: invalid port "abc"; allowed: 1 to 55535/],
    [{ PORT: "0" }, /^PORT=0: /],
    [{ PORT: "55536" }, /allowed: 1 to 55535, because peers connect to the port \+ 10000$/],
    [{ PORT: "-1" }, /^PORT=-1: /],
    [{ PORT: "1", QUARTET_HOST: "0.0.0.0:1" }, /^QUARTET_HOST=0\.0\.0\.0:1 is not an address; write an IP/],
    [
      { VIEW },
      /^IPPORT is missing; set it to the address of this member in VIEW, such as IPPORT=10\.0\.0\.20:8080$/,
    ],
    [{ VIEW, IPPORT: "10.0.0.9:8080" }, /^IPPORT=10\.0\.0\.9:8080 is not in VIEW=.*; use one of these/],
    [
      { VIEW: `${VIEW},nonsense`, IPPORT: "10.0.0.3:8080" },
      /^VIEW: "nonsense" is not an address and a port; write IP:PORT/,
    ],
    [
      { VIEW: `${VIEW},1.2.3.4:60000`, IPPORT: "10.0.0.3:8080" },
      /^VIEW=1\.2\.3\.4:60000: invalid port "60000"/,
    ],
    [{ IPPORT: "10.0.0.3" }, /^IPPORT: "10\.0\.0\.3" is not an address/],
    [
      { IPPORT: "0.0.0.0:8080" },
      /^IPPORT: 0\.0\.0\.0:8080 is not an address that other members can connect to/,
    ],
    [{ VIEW, IPPORT: "10.0.0.3:8080", K: "0" }, /^K=0 is not a number of replicas; allowed: 1 or more$/],
    [{ VIEW, IPPORT: "10.0.0.3:8080", K: "two" }, /^K=two is not a number of replicas/],
    [{ VIEW: "1.1.1.1:1,1.1.1.1:10001", IPPORT: "1.1.1.1:1" }, /^VIEW: "1\.1\.1\.1:10001" belongs to both/],
    [
      { VIEW: Array.from({ length: 65 }, (_, i) => `10.0.0.${i}:80`).join(","), IPPORT: "10.0.0.3:80" },
      /^VIEW has 65 members; at most 64 are allowed$/,
    ],
  ];
  for (const [env, expected] of cases) assertMatch(problem(env), expected);
});

Deno.test("VIEW, IPPORT or PORT start a replica without a file, K alone does not", () => {
  const has = (env: Env): boolean => hasView(new Map(Object.entries(env)));
  assert(has({ PORT: "1" }) && has({ VIEW: "x" }) && has({ IPPORT: "x" }));
  assert(!has({}) && !has({ K: "3" }) && !has({ PORT: "", VIEW: "" }));
});

Deno.test("QUARTET_FAULTS is off by default, is checked, and stays out of the shared configuration", () => {
  const configWith = (QUARTET_FAULTS: string): ViewStart["config"] =>
    started({ PORT: "81", QUARTET_FAULTS }).config;
  const texts = ["", "false", "0", "true", "1", "true\r"];
  assertEquals(texts.map((text) => configWith(text).faults), [false, false, false, true, true, true]);
  assertEquals(configWith("true").content, configWith("").content);
  assertMatch(
    problem({ PORT: "81", QUARTET_FAULTS: "on" }),
    /^QUARTET_FAULTS=on is invalid; allowed: true or false/,
  );
});
