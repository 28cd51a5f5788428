/** `updateJson` keeps the digits of the numbers that its function leaves alone. @module */
import { assertEquals, assertRejects } from "@std/assert";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

// deno-lint-ignore no-explicit-any
type Change = (value: any) => unknown;

const SETUP = { replicas: 1, keyspace: { ledger: { keys: "text", mode: "strong" } } };
/** `A` and `B` round to the same number in JavaScript, and `C` to another. */
const A = "1234567890123456789";
const B = "1234567890123456790";
const C = "9234567890123456789";

function inPlace(change: Change): Change {
  return (value) => {
    change(value);
    return value;
  };
}

Deno.test("updateJson keeps the digits of a number, also if its function moves or copies it", async () => {
  await using cluster = await SimCluster.start(SETUP);
  const kv = await cluster.connect();
  const odd = `"a":${A},"b":1.0,"c":0.10000000000000001,"d":1e400,"e":-0.0,"f":1E3,"h":"${B}"`;
  const cases: [string, Change, string][] = [
    [`{${odd}}`, (old) => ({ ...old, n: 2 }), `{${odd},"n":2}`],
    [`{${odd}}`, structuredClone, `{${odd}}`],
    [`{${odd}}`, (old) => ({ old }), `{"old":{${odd}}}`],
    [A, (id) => [id], `[${A}]`],
    [`{ "id": ${A} }`, ({ id }) => ({ key: id, parent: id }), `{"key":${A},"parent":${A}}`],
    [`{"id":${A}}`, () => ({ id: 7 }), `{"id":7}`],
    [`[${A},${C},2.50]`, (list) => list.toReversed(), `[2.50,${C},${A}]`],
    [`[{"id":${A}},{"id":${B}}]`, (list) => list.slice(1), `[{"id":${B}}]`],
    [`{"ids":[${A},${B}]}`, (old) => ({ ...old, n: 1 }), `{"ids":[${A},${B}],"n":1}`],
    [`[${A},${B}]`, inPlace((list) => list.push(1)), `[${A},${B},1]`],
    [`{"a":${A},"b":${B}}`, inPlace((old) => old.a = 1), `{"a":1,"b":${B}}`],
    [`[19.989999999999998]`, inPlace((list) => list.push(1, 2)), `[19.989999999999998,1,2]`],
    [`{"a":19.989999999999998,"b":19.99}`, (old) => ({ ...old }), `{"a":19.989999999999998,"b":19.99}`],
    [`{"a":0.10000000000000001}`, (old) => ({ ...old, b: 0.1 }), `{"a":0.10000000000000001,"b":0.1}`],
    [`{"price":1.0,"n":0}`, (old) => ({ ...old, n: 1 }), `{"price":1.0,"n":1}`],
    [`{"x":1.0,"in":{"x":1}}`, structuredClone, `{"x":1.0,"in":{"x":1}}`],
    [`[{"x":1.0},{"x":1}]`, (list) => list.toReversed(), `[{"x":1},{"x":1.0}]`],
    [`{"a":1e-400}`, (old) => ({ ...old, n: Reflect.get(JSON, "rawJSON")("0") }), `{"a":1e-400,"n":0}`],
  ];
  for (const [text, change, expected] of cases) {
    await kv.put("k", text);
    assertEquals(await kv.updateJson("k", change), JSON.parse(expected));
    assertEquals(await kv.get("k"), expected, `${change} on ${text}`);
  }
});

Deno.test("updateJson writes nothing if it cannot tell which digits a number has", async () => {
  await using cluster = await SimCluster.start(SETUP);
  const kv = await cluster.connect();
  const cases: [string, Change][] = [
    [`[${A},${B}]`, (list) => list.slice(1)],
    [`[${A},${B}]`, inPlace((list) => list.shift())],
    [`[${A},${B}]`, inPlace((list) => list.reverse())],
    [`{"from":${A},"to":${B}}`, ({ from, to }) => ({ from: to, to: from })],
    [`[9007199254740992,9007199254740993]`, (list) => list.slice(1)],
    [`{"balance":1.000000000000000001}`, (old) => ({ ...old, count: 1 })],
    [`{"balance":1.000000000000000001}`, () => ({ balance: 2, count: 1 })],
    [`[1.000000000000000001]`, (list) => [...list, 1]],
  ];
  for (const [text, change] of cases) {
    await kv.put("k", text);
    await assertRejects(() => kv.updateJson("k", change), TypeError, "cannot tell");
    assertEquals(await kv.get("k"), text);
  }
});
