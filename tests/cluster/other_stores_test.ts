/** The verdicts on stores as students write them, from `workload --servers` to the checker. @module */
import { assertEquals, assertMatch } from "@std/assert";
import { judge } from "../../src/checker/judge.ts";
import { askStore } from "../../src/cli/workload/http_store.ts";
import { runQuartet } from "../harness/processes.ts";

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
