/** `quartet.py` under servers that change how threads work: gevent and uWSGI, with the system's Python. @module */
import { assertEquals } from "@std/assert";
import { fromFileUrl, join } from "@std/path";
import { setTimeout as delay } from "node:timers/promises";
import { eventually } from "../../../src/testing/eventually.ts";
import { generateSecret } from "../../../src/transport/secret_proof.ts";
import { hasProgram, requiredInCi, whyNoProgram } from "../../harness/abilities.ts";
import { clusterTest, runCommand } from "../../harness/processes.ts";
import { installClient, keyspacesWith, urlsOf } from "../../harness/python.ts";

const PYTHON = "/usr/bin/python3";
const HAS_GEVENT = await hasProgram(PYTHON) && (await runCommand(PYTHON, ["-c", "import gevent"])).code === 0;
const SECRET = generateSecret();

function programPath(name: string): string {
  return fromFileUrl(new URL(`testdata/${name}`, import.meta.url));
}

clusterTest(
  requiredInCi(
    HAS_GEVENT ? undefined : "there is no Python with gevent here",
    "A Python client with TLS works after gevent has patched the standard library",
  ),
  {
    replicas: 1,
    http: true,
    keyspaces: keyspacesWith(1),
    top: { secret: SECRET },
    settings: { tls: "required" },
  },
  async (cluster) => {
    const { stdout: authority } = await cluster.expectExit("certificate");
    await Deno.writeTextFile(join(cluster.directory, "quartet.pem"), authority);
    const { code, stderr } = await new Deno.Command(PYTHON, {
      args: [programPath("patched_late.py"), ...urlsOf(cluster, "https")],
      cwd: cluster.directory,
      env: { ...await installClient(cluster), SECRET },
    }).output();
    assertEquals(code, 0, new TextDecoder().decode(stderr));
  },
);

clusterTest(
  requiredInCi(
    await whyNoProgram("uwsgi_python3"),
    "Under uWSGI without threads, a cache shows the changes since the last request, and outlasts an outage",
  ),
  { replicas: 1, http: true, keyspaces: keyspacesWith(1) },
  async (cluster) => {
    const log = join(cluster.directory, "uwsgi.log");
    const url = urlsOf(cluster)[0]!;
    const put = async (body: string): Promise<string> =>
      await (await fetch(`${url}/v1/keyspaces/ledger/keys/price?as=raw`, { method: "PUT", body })).text();
    await put("0");
    await using _server = new Deno.Command("uwsgi_python3", {
      args: [
        ...["--http-socket", "127.0.0.1:0", "--die-on-term", "--logto", log],
        ...["--wsgi-file", programPath("cached_price.py")],
      ],
      env: { ...await installClient(cluster), QUARTET_URL: url },
    }).spawn();
    const address = await eventually(
      async () => /bound to TCP address (\S+)/.exec(await Deno.readTextFile(log))?.[1],
      { withinMs: 60_000, what: "uWSGI listens" },
    );
    // Leave the worker idle for longer than a cache may lag. Polling would give its thread time to run.
    const priceAfterPause = async (): Promise<string> => {
      await delay(1100);
      return await (await fetch(`http://${address}`)).text();
    };
    assertEquals(await priceAfterPause(), "0");
    for (const price of ["1", "2", "3"]) {
      // Make several changes, because the thread may get through a single one while the request begins.
      for (const each of ["a", "b", "c", price]) await put(each);
      assertEquals(await priceAfterPause(), price);
    }
    await cluster.stop("r1");
    assertEquals([await priceAfterPause(), await priceAfterPause()], ["3", "3"]);
  },
);
