/** The recipes of the page "Python" under mypy, pytest and gunicorn, and the cache backend for Django. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { fromFileUrl, join } from "@std/path";
import { ROOT } from "../../../scripts/repository.ts";
import { connect } from "../../../src/client/library/connect.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { quartetCommand } from "../../../src/testing/quartet_command.ts";
import { generateSecret } from "../../../src/transport/secret_proof.ts";
import { PATIENT } from "../../harness/cluster_file.ts";
import { hasProgram, requiredInCi, WHY_NOT_LINUX } from "../../harness/abilities.ts";
import {
  binaryUnderTest,
  clusterTest,
  type LocalCluster,
  runCommand,
  runQuartet,
} from "../../harness/processes.ts";
import { helloWithFragments, keyspacesWith, leaderOf, pythonFile, urlsOf } from "../../harness/python.ts";

const MODULES = "mypy, pytest, django, flask, gunicorn";

/** A Python that has the modules. Those of the system's packages may be missing from the first one in `PATH`. */
async function findPython(): Promise<string | undefined> {
  for (const python of ["python3", "/usr/bin/python3"]) {
    if (!await hasProgram(python)) continue;
    if ((await runCommand(python, ["-c", `import ${MODULES}`])).code === 0) return python;
  }
  return undefined;
}

const PYTHON = await findPython();
const WHY_NOT = WHY_NOT_LINUX ??
  (PYTHON === undefined ? `there is no Python with ${MODULES} here` : undefined);

/** Saves the client, the recipes and the files that they need. */
async function saveProject(directory: string): Promise<void> {
  await Deno.copyFile(join(ROOT, "src/python/quartet.py"), join(directory, "quartet.py"));
  await Deno.writeTextFile(join(directory, "hello.py"), helloWithFragments());
  const { stdout: backend } = await runQuartet(["help", "quartet_cache.py"]);
  await Deno.writeTextFile(join(directory, "quartet_cache.py"), backend);
  for (const name of ["secure.py", "shop.py", "settings.py", "conftest.py"]) {
    await Deno.writeTextFile(join(directory, name), pythonFile(name));
  }
  for (const name of ["jobs.py", "django_cache.py"]) {
    await Deno.copyFile(fromFileUrl(new URL(`testdata/${name}`, import.meta.url)), join(directory, name));
  }
}

/** Runs a module of Python in a new project, with `quartet` in `PATH`. It must succeed. */
async function runInProject(...args: string[]): Promise<void> {
  const cwd = await Deno.makeTempDir();
  try {
    await saveProject(cwd);
    const words = quartetCommand(binaryUnderTest(), []).flat().map((word) => `'${word}'`);
    await Deno.writeTextFile(join(cwd, "quartet"), `#!/bin/sh\nexec ${words.join(" ")} "$@"\n`, {
      mode: 0o755,
    });
    const env = { PATH: `${cwd}:${Deno.env.get("PATH")}`, XDG_STATE_HOME: cwd, TMPDIR: cwd };
    const { code, stdout, stderr } = await new Deno.Command(PYTHON!, { args: ["-m", ...args], cwd, env })
      .output();
    assertEquals(code, 0, new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr));
  } finally {
    await Deno.remove(cwd, { recursive: true });
  }
}

Deno.test({
  ...requiredInCi(WHY_NOT, "mypy --strict accepts the Python examples and recipes"),
  fn: () => runInProject("mypy", "--strict", "--exclude", "jobs|django_cache", "."),
});

Deno.test({
  ...requiredInCi(WHY_NOT, "The cache backend for Django works on the cluster of the fixture for pytest"),
  fn: () => runInProject("pytest", "--quiet", "django_cache.py"),
});

Deno.test({
  ...requiredInCi(WHY_NOT, "Without the command, the fixture for pytest says how to get it"),
  async fn(): Promise<void> {
    const cwd = await Deno.makeTempDir();
    try {
      await saveProject(cwd);
      const args = ["-m", "pytest", "--exitfirst", "django_cache.py"];
      const { stdout } = await new Deno.Command(PYTHON!, { args, cwd, env: { PATH: cwd } }).output();
      assertMatch(new TextDecoder().decode(stdout), /^pip brings no server\. .* npm install -g /m);
    } finally {
      await Deno.remove(cwd, { recursive: true });
    }
  },
});

clusterTest(
  requiredInCi(WHY_NOT, "With the settings of the manual, Django reaches a cluster with TLS and a token"),
  {
    inProcess: true,
    replicas: 1,
    http: true,
    keyspaces: keyspacesWith(1),
    top: { secret: generateSecret() },
    settings: { ...PATIENT, tls: "required" },
  },
  async (cluster) => {
    const cwd = cluster.directory;
    await saveProject(cwd);
    const urls = JSON.stringify(urlsOf(cluster, "https"));
    await Deno.writeTextFile(
      join(cwd, "settings.py"),
      pythonFile("settings.py").replace(/\["https.*\]/, urls),
    );
    await Deno.writeTextFile(join(cwd, "quartet.pem"), (await cluster.expectExit("certificate")).stdout);
    const token = (await cluster.expectExit("token create shop --write ledger")).stdout;
    const args = ["-c", "from django.core.cache import cache; cache.set('visits', 7)"];
    const env = { DJANGO_SETTINGS_MODULE: "settings", SHOP_TOKEN: token };
    const { code, stderr } = await new Deno.Command(PYTHON!, { args, cwd, env }).output();
    assertEquals(code, 0, new TextDecoder().decode(stderr));
    assertEquals((await cluster.expectExit("get cache/shop:1:visits --keyspace ledger")).stdout, "7\n");
  },
);

const WORKER_COUNT = 4;

/** Enough prices for several events of a watch. The readers ask for the last one, which a partial copy would lack. */
const PRICE_KEYS = [...Array.from({ length: 2000 }, (_, n) => `price/${n}`), "price/tea"];

/** A configuration of gunicorn that names the worker in each response. */
const NAMING_WORKERS = `
import os
def post_worker_init(worker):
    worker.wsgi.after_request(lambda response: response.headers.set("X-Worker", os.getpid()) or response)
`;

interface Answer {
  readonly status: number;
  readonly text: string;
  readonly worker: string | null;
}

/** `shop.py` under gunicorn. */
class Shop implements AsyncDisposable {
  readonly #child: Deno.ChildProcess;
  readonly #log: string;
  #url: string | undefined;

  constructor(cluster: LocalCluster, name: string) {
    this.#log = join(cluster.directory, `${name}.log`);
    const flags = /gunicorn (.*)/.exec(pythonFile("shop.py"))![1]!.split(" ");
    this.#child = new Deno.Command(PYTHON!, {
      args: ["-m", "gunicorn", "--bind", "127.0.0.1:0", "--error-logfile", this.#log, ...flags],
      cwd: cluster.directory,
      env: { QUARTET_URLS: urlsOf(cluster).join(" ") },
    }).spawn();
  }

  async ask(method: string, path: string): Promise<Answer> {
    this.#url ??= await eventually(
      async () => /Listening at: (\S+)/.exec(await Deno.readTextFile(this.#log))?.[1],
      { withinMs: 60_000, what: "gunicorn listens" },
    );
    const response = await fetch(this.#url + path, { method });
    return { status: response.status, text: await response.text(), worker: response.headers.get("X-Worker") };
  }

  /** Resolves when each worker has answered with this price. Until then, a worker may fail, but not miss the key. */
  async shows(price: string): Promise<void> {
    const workers = new Set<string | null>();
    const statuses = new Set<number>();
    await eventually(async () => {
      const answers = await Promise.all(Array.from({ length: 8 }, () => this.ask("GET", "/prices/tea")));
      for (const { status, text, worker } of answers) {
        statuses.add(status);
        if (text === price) workers.add(worker);
      }
      return workers.size === WORKER_COUNT;
    }, { withinMs: 120_000, what: `all workers show the price ${price}` });
    assertEquals([...statuses].filter((status) => status !== 200 && status !== 503), []);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#child[Symbol.asyncDispose]();
  }
}

/** Orders, jobs and reads of a price, each in two loops, with their answers. */
class Customers implements AsyncDisposable {
  readonly orders: Answer[] = [];
  readonly jobs: Answer[] = [];
  readonly prices: Answer[] = [];
  readonly #loops: Promise<unknown>;
  #hasEnded = false;

  constructor(shop: Shop) {
    const repeat = async (answers: Answer[], method: string, path: string): Promise<void> => {
      while (!this.#hasEnded) {
        answers.push(await shop.ask(method, path));
        await new Promise((resolve) => setTimeout(resolve, 30));
      }
    };
    this.#loops = Promise.all([1, 2].flatMap(() => [
      repeat(this.orders, "POST", "/orders"),
      repeat(this.jobs, "POST", "/invoices"),
      repeat(this.prices, "GET", "/prices/tea"),
    ]));
    // Avoid an unhandled rejection. `end` throws the error.
    this.#loops.catch(() => {});
  }

  /** Resolves when requests of each kind have succeeded again. */
  async goOn(during: string): Promise<void> {
    const counts = (): number[] => [this.orders, this.jobs, this.prices].map((all) => succeeded(all).length);
    const before = counts();
    await eventually(() => counts().every((count, kind) => count > before[kind]! + 4), {
      withinMs: 120_000,
      what: `the shop goes on ${during}`,
    });
  }

  async end(): Promise<void> {
    this.#hasEnded = true;
    await this.#loops;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.end();
  }
}

function succeeded(answers: readonly Answer[]): Answer[] {
  return answers.filter(({ status }) => status === 200);
}

clusterTest(
  requiredInCi(
    WHY_NOT,
    "The shop under gunicorn counts, locks and caches through a kill, a rolling restart and a start in an outage",
  ),
  { replicas: 3, http: true, keyspaces: keyspacesWith(3) },
  async (cluster) => {
    await saveProject(cluster.directory);
    await Deno.writeTextFile(join(cluster.directory, "gunicorn.conf.py"), NAMING_WORKERS);
    const addresses = cluster.places.map(({ host, port }) => `${host}:${port}`);
    await using kv = await connect({ addresses, keyspace: "ledger", timeout_ms: 60_000 });
    await kv.batch(PRICE_KEYS.map((key) => ({ op: "put", key, value: "1" })));
    await using shop = new Shop(cluster, "first");
    await shop.shows("1");
    await using customers = new Customers(shop);
    await customers.goOn("at first");

    await cluster.kill9(await leaderOf(cluster));
    await customers.goOn("after the kill of the leader");
    await cluster.startAll();
    for (const id of cluster.ids) {
      await cluster.expectExit(`wait safe-to-stop ${id}`);
      await cluster.stop(id);
      await customers.goOn(`while ${id} is stopped`);
      await cluster.startAll();
    }
    await kv.put("price/tea", "2");
    await shop.shows("2");

    // A crash of all replicas also makes the watches of the caches start over.
    await Promise.all(cluster.ids.map((id) => cluster.kill9(id)));
    await using late = new Shop(cluster, "late");
    assertEquals((await late.ask("GET", "/prices/tea")).status, 503);
    await shop.shows("2");
    await cluster.startAll();
    await kv.put("price/tea", "3");
    await Promise.all([shop.shows("3"), late.shows("3"), customers.goOn("after the outage")]);
    await customers.end();

    const { orders, jobs, prices } = customers;
    assertEquals(prices.filter(({ status }) => status !== 200), []);
    assertEquals([...orders, ...jobs].filter(({ status }) => status !== 200 && status !== 503), []);
    const numbers = succeeded(orders).map(({ text }) => JSON.parse(text).number);
    const unknownCount = orders.filter(({ text }) => JSON.parse(text).definite === false).length;
    const surplus = Number(await kv.get("orders")) - numbers.length;
    assertEquals(new Set(numbers).size, numbers.length, "two orders have the same number");
    assert(
      surplus >= 0 && surplus <= unknownCount,
      `${surplus} further counts, ${unknownCount} unknown outcomes`,
    );
    const lines = (await Deno.readTextFile(join(cluster.directory, "holders"))).trim().split("\n");
    const fencings = [...new Set(lines.map((line) => Number(line.split(" ")[1])))].sort((a, b) => a - b);
    assertEquals(lines, fencings.flatMap((fencing) => [`enter ${fencing}`, `leave ${fencing}`]));
  },
);
