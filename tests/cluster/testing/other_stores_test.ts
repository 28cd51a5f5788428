/**
 * The verdicts on stores as students write them, from `workload --servers` to the checker and its models.
 * @module
 */
import { assertEquals, assertMatch } from "@std/assert";
import { headlineOf } from "../../../src/checker/headline.ts";
import type { Model } from "../../../src/checker/judge.ts";
import { askStore } from "../../../src/cli/workload/http_store.ts";
import { runQuartet } from "../../harness/processes.ts";
import { judge } from "../../harness/judge_text.ts";

const LOOPBACK = { hostname: "127.0.0.1", port: 0, onListen: () => {} };

type Handler = (request: Request) => Response | Promise<Response>;

/** A correct store, whose answers to gets have this form. */
function store(answer: (value: string | undefined) => Response): Handler {
  const values = new Map<string, string>();
  return async (request) => {
    if (request.method === "GET") return answer(values.get(request.url));
    values.set(request.url, await request.text());
    return new Response();
  };
}

/** Runs a workload. Returns its exit code and first word with the verdict, and its notes. */
async function run(handlers: readonly Handler[], ...flags: string[]): Promise<[string, string]> {
  const servers = handlers.map((handler) => Deno.serve(LOOPBACK, handler));
  const urls = servers.map(({ addr }) => `http://127.0.0.1:${addr.port}`).join(",");
  const path = await Deno.makeTempFile();
  try {
    const plan = ["--seconds", "2", "--keys", "1", "--seed", "1", "--history", path];
    const { code, stdout, stderr } = await runQuartet([
      "client",
      "workload",
      "--servers",
      urls,
      ...plan,
      ...flags,
    ]);
    const { outcome, sentence } = judge(await Deno.readTextFile(path), "linearizable");
    return [`${code} ${stdout.split(" ")[0]}, ${outcome}: ${sentence}`, stderr];
  } finally {
    await Promise.all([Deno.remove(path), ...servers.map((server) => server.shutdown())]);
  }
}

Deno.test("H24: a run that never reads a value back is inconclusive", async () => {
  const [result, notes] = await run([store((value) => Response.json({ value }))], "--field", "val");
  assertMatch(notes, /request: GET http:\S+-0\n +answer: +200 \{"value":"\w+\.\d+"\}\n/);
  assertMatch(result, /^5 inconclusive, unknown: no get returned a value/);
});

Deno.test("H24: a store that fails on a missing key cannot hide a loss that way", async () => {
  const [result, notes] = await run([store((value) => new Response(value, { status: value ? 200 : 500 }))]);
  assertMatch(notes, /request: GET .*\n +answer: +500 \(no body\)\n/);
  assertMatch(result, /^5 inconclusive, unknown: no get reported a missing key/);
});

Deno.test("A wrong template shows one request and its answer", async () => {
  const [result, notes] = await run([() => new Response("use\n/kv/\x1b[2J", { status: 404 })]);
  assertMatch(result, /^5 /);
  assertMatch(notes, /request: PUT http:\S+-0 \w+\.\d+\n +answer: +404 use \/kv\/\\u001b\[2J\n/);
  assertEquals(notes.match(/request:/g)?.length, 1);
});

Deno.test("The advised model decides on a store whose leader answers in JSON, and whose followers refuse", async () => {
  const follower: Handler = () => new Response(null, { status: 503 });
  const [result, notes] = await run([store((value) => Response.json(value ?? null)), follower, follower]);
  assertMatch(result, /^0 ok, ok: /);
  assertEquals(notes.match(/was not tested/g)?.length, 2);
  assertMatch(notes, /--model linearizable$/m);
});

Deno.test("H24: a run is inconclusive if a server has never answered", async () => {
  const silent: Handler = async ({ signal }) => {
    await new Promise((resolve) => signal.addEventListener("abort", resolve));
    return new Response();
  };
  const [result] = await run([store((value) => Response.json(value ?? null)), silent], "--timeout", "500ms");
  assertMatch(result, /^5 inconclusive, unknown: 127.0.0.1:\d+ never answered/);
});

Deno.test("H24: the answer of a proxy before a dead server does not count", async () => {
  const proxy: Handler = () => new Response(null, { status: 502 });
  const [result] = await run([store((value) => Response.json(value ?? null)), proxy]);
  assertMatch(result, /^5 inconclusive, unknown: 127.0.0.1:\d+ never answered/);
});

Deno.test("A server that dies after its headers has not said that the key is missing", async () => {
  using listener = Deno.listen(LOOPBACK);
  const url = new URL(`http://127.0.0.1:${listener.addr.port}`);
  for (const [header, outcome] of [["", "info"], ["Content-Length: 0\r\n", "ok"]]) {
    const asked = askStore({ servers: [url], timeoutMs: 10_000 }, url, { key: "k" });
    using connection = await listener.accept();
    await connection.write(new TextEncoder().encode(`HTTP/1.0 200 OK\r\n${header}\r\n`));
    await connection.closeWrite();
    assertEquals((await asked).outcome, outcome);
  }
});

interface Copy {
  readonly stamp: number;
  readonly value: string;
}

/** Three servers with keys from 0 to 255. The last write wins, and every key has a value from an earlier run. */
class ByteStore {
  readonly copies = [0, 1, 2].map(() =>
    new Map(Array.from({ length: 256 }, (_, key): [number, Copy] => [key, { stamp: 0, value: `old ${key}` }]))
  );
  /** The servers that miss writes and refuse requests. */
  readonly down = new Set<number>();
  hasReadRepair = false;
  /** Called before each request, with the number of puts so far. */
  onRequest: (puts: number) => void = () => {};
  #stamp = 0;

  async answer(server: number, request: Request): Promise<Response> {
    const [word, value] = [new URL(request.url).pathname.slice(1), await request.text()];
    this.onRequest(this.#stamp);
    if (this.down.has(server)) return new Response("down", { status: 503 });
    if (!/^\d+$/.test(word) || Number(word) > 255) return new Response("not a byte", { status: 400 });
    const key = Number(word);
    if (request.method === "PUT") {
      this.#spread(key, { stamp: ++this.#stamp, value });
      return new Response();
    }
    const own = this.copies[server]!.get(key);
    if (this.hasReadRepair) {
      for (const copy of this.copies.flatMap((copies) => copies.get(key) ?? [])) this.#spread(key, copy);
    }
    return new Response(own?.value, { status: own ? 200 : 404 });
  }

  #spread(key: number, copy: Copy): void {
    for (const [server, copies] of this.copies.entries()) {
      if (!this.down.has(server) && copy.stamp > (copies.get(key)?.stamp ?? -1)) copies.set(key, copy);
    }
  }
}

/** A store whose third server is down for three puts, and restarts with its old copies. */
function restartingStore(): ByteStore {
  const store = new ByteStore();
  store.onRequest = (puts) => puts >= 1 && puts < 4 ? store.down.add(2) : store.down.delete(2);
  return store;
}

/** Runs a workload. Returns its exit code and its output, and the verdict in a last line. */
async function runOnBytes(store: ByteStore, model: Model = "convergent"): Promise<string> {
  const servers = [0, 1, 2].map((server) => Deno.serve(LOOPBACK, (request) => store.answer(server, request)));
  const urls = servers.map(({ addr }) => `http://127.0.0.1:${addr.port}`).join(",");
  const path = await Deno.makeTempFile();
  try {
    const time = store.hasReadRepair ? "3s" : "200ms";
    const flags = model === "convergent"
      ? `--keys 0-255 --mix 0 --rate 40 --converge ${time}`
      : "--keys 248-255";
    const plan = [...flags.split(" "), "--seconds", "1", "--seed", "1", "--history", path];
    const { code, stdout, stderr } = await runQuartet(["client", "workload", "--servers", urls, ...plan]);
    const verdict = judge(await Deno.readTextFile(path), model);
    const headline = headlineOf(verdict.outcome === "violated" ? verdict.violations[0] : verdict);
    return `${code} ${stdout}${stderr}${verdict.outcome}: ${headline}`;
  } finally {
    await Promise.all([Deno.remove(path), ...servers.map((server) => server.shutdown())]);
  }
}

Deno.test("A store with byte keys and last-write-wins converges after a restart, but not without its repair", async () => {
  const repaired = restartingStore();
  repaired.hasReadRepair = true;
  assertMatch(
    await runOnBytes(repaired),
    /^0 ok .*all copies are equal[^]*--model convergent\nok: .*3 replicas agreed/,
  );
  assertMatch(
    await runOnBytes(restartingStore()),
    /^0 .*copies differ[^]*\nviolated: A client of s\d got .*, but a client of s\d got .*, more than 200 ms/,
  );
});

Deno.test("Values from an earlier run do not make a correct store with byte keys fail as linearizable", async () => {
  assertMatch(await runOnBytes(new ByteStore(), "linearizable"), /^0 ok .*earlier write[^]*\nok: /);
});

Deno.test("H24: a store that loses its writes, or has a server that never answers, is not convergent", async () => {
  const forgetful = new ByteStore();
  forgetful.onRequest = () => forgetful.copies.forEach((copies) => copies.clear());
  assertMatch(await runOnBytes(forgetful), /^5 inconclusive[^]*\nviolated: A client of s\d got nothing/);
  const partial = new ByteStore();
  partial.down.add(2);
  assertMatch(await runOnBytes(partial), /^5 inconclusive[^]*\nunknown: s3 answered no get/);
});
