/** `workload --servers --converge` and `check --model convergent`, on a small store with byte keys. @module */
import { assertMatch } from "@std/assert";
import { headlineOf } from "../../src/checker/headline.ts";
import { judge, type Model } from "../../src/checker/judge.ts";
import { runQuartet } from "../harness/processes.ts";

const LOOPBACK = { hostname: "127.0.0.1", port: 0, onListen: () => {} };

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
async function run(store: ByteStore, model: Model = "convergent"): Promise<string> {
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
    await run(repaired),
    /^0 ok .*all copies are equal[^]*--model convergent\nok: .*3 replicas agreed/,
  );
  assertMatch(
    await run(restartingStore()),
    /^0 .*copies differ[^]*\nviolated: A client of s\d got .*, but a client of s\d got .*, more than 200 ms/,
  );
});

Deno.test("Values from an earlier run do not make a correct store with byte keys fail as linearizable", async () => {
  assertMatch(await run(new ByteStore(), "linearizable"), /^0 ok .*earlier write[^]*\nok: /);
});

Deno.test("H24: a store that loses its writes, or has a server that never answers, is not convergent", async () => {
  const forgetful = new ByteStore();
  forgetful.onRequest = () => forgetful.copies.forEach((copies) => copies.clear());
  assertMatch(await run(forgetful), /^5 inconclusive[^]*\nviolated: A client of s\d got nothing/);
  const partial = new ByteStore();
  partial.down.add(2);
  assertMatch(await run(partial), /^5 inconclusive[^]*\nunknown: s3 answered no get/);
});
