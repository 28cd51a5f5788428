/** Runs programs that use `quartet.py`. @module */
import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { manualPage } from "../../src/manual/manual.ts";
import { eventually } from "../../src/testing/eventually.ts";
import { type LocalCluster, runCommand, runQuartet } from "./processes.ts";

/** The keyspaces of a local cluster that the page "Python" uses. */
export function keyspacesWith(
  replication: number,
): Record<string, Record<string, string | number | boolean>> {
  return {
    ledger: { keys: "text", mode: "strong", replication },
    main: { keys: "text", replication },
    carts: { keys: "text", siblings: true, replication },
    ranges: { keys: "byte", replication },
  };
}

/** The HTTP addresses of the replicas. */
export function urlsOf({ places }: LocalCluster, scheme = "http"): string[] {
  return places.map(({ host, httpPort }) => `${scheme}://${host}:${httpPort}`);
}

/** The leader of the strong keyspace. */
export function leaderOf(cluster: LocalCluster): Promise<string> {
  return eventually(
    async () => /"leader":"(r\d)"/.exec((await cluster.client("status", "--json")).stdout)?.[1],
    {
      withinMs: 30_000,
      what: "the keyspace has a leader",
    },
  );
}

/** Saves `quartet.py` and further modules as a user does. Returns the environment in which programs find it. */
export async function installClient(
  { directory }: LocalCluster,
  ...modules: string[]
): Promise<Record<string, string>> {
  for (const name of ["quartet.py", ...modules]) {
    await Deno.writeTextFile(join(directory, name), (await runQuartet(["help", name])).stdout);
  }
  // Name a proxy that refuses all connections, because the client must ignore it.
  return { PYTHONPATH: directory, http_proxy: "http://127.0.0.1:1", https_proxy: "http://127.0.0.1:1" };
}

/** The programs and fragments of the page "Python". */
export function pythonExamples(): string[] {
  return [...manualPage("python")!.matchAll(/^```python\n([^]*?)^```$/gm)].map(([, code]) => code!);
}

/** The example whose first line names this file. */
export function pythonFile(name: string): string {
  return pythonExamples().find((code) => code.startsWith(`# ${name}`))!;
}

/** `hello.py`, continued by the examples that use its `kv`. */
export function helloWithFragments(): string {
  const fragments = pythonExamples().filter((code) => !/^# \w+\.py/.test(code));
  return pythonFile("hello.py") + fragments.join("").replaceAll(/^(?=.)/gm, "    ");
}

/** Runs an example with these addresses. It must print what its comments say, and no warning. */
export async function runExample(
  program: string,
  urls: readonly string[],
  env: Readonly<Record<string, string>>,
): Promise<void> {
  const promised = [...program.matchAll(/print\(.* {2}# (.*\n)/g)].map(([, comment]) => comment);
  const placed = program.replace(/^URLS = .*/m, `URLS = ${JSON.stringify(urls)}`);
  const code = `import os; os.chdir(os.environ["PYTHONPATH"])\n${placed}`;
  const { stdout, stderr } = await runCommand("python3", ["-W", "default", "-c", code], "", env);
  assertEquals({ stdout, stderr }, { stdout: promised.join(""), stderr: "" });
}
