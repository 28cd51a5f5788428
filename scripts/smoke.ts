/**
 * `deno task smoke PROGRAM`: tries a binary or script of `deno task compile` as a user would. It runs on Linux, macOS
 * and Windows, so it uses no program but the one under test.
 * @module
 */
import { dirname, join, resolve } from "@std/path";
import manifest from "../package.json" with { type: "json" };
import { attempt } from "../src/base/attempt.ts";
import { endProcess, identify, type OsProcess } from "../src/cli/local/os_process.ts";
import { parseArguments, UsageError } from "../src/cli/text/arguments.ts";
import { until } from "../src/client/clock.ts";
import { REAL_CLOCK } from "../src/client/real_clock.ts";
import { eventually } from "../src/testing/eventually.ts";
import { print, printError } from "./print.ts";
import { runTask } from "./task.ts";

const HELP = `Tries a program of deno task compile on this system.

  deno task smoke dist/quartet

Starts three replicas with TLS, puts, kills one, gets, starts it again, and fetches a key and the playground over
HTTPS. Uses a temporary directory and free ports, and removes what it has made. A script runs on the Deno that runs
this task. The exit code is 1 if a step fails.`;

const IDS = ["r1", "r2", "r3"];
const VALUE = "grüße 007";
/** The limit of one command or wait. */
const LIMIT_MS = 90_000;
/** How long the output of a command is still read after its exit. */
const DRAIN_MS = 2000;
const IS_WINDOWS = Deno.build.os === "windows";

/** The program under test, and its cluster in a temporary directory. */
class Trial {
  readonly directory = Deno.makeTempDirSync({ prefix: "quartet-smoke-" });
  /** The HTTP address of each replica. The start moves the ports if one has been taken in the meantime. */
  readonly addresses = new Map<string, string>();
  readonly #processes = new Map<number, OsProcess>();

  constructor(readonly program: string) {}

  /** Runs the program and resolves to its stdout. Throws unless it exits with 0. */
  async run(...args: string[]): Promise<string> {
    const child = new Deno.Command(this.program, {
      args,
      cwd: this.directory,
      clearEnv: true,
      env: environment(),
      stdin: "null",
      stdout: "piped",
      stderr: "piped",
      signal: AbortSignal.timeout(LIMIT_MS),
    }).spawn();
    const { code, texts: [output, errors] } = await outcomeOf(child);
    if (code !== 0) throw new Error(`quartet ${args.join(" ")} exited with ${code}:\n${output}${errors}`);
    return output!;
  }

  /** Runs `replica --local`, and notes the replicas that it lists. */
  async local(...args: string[]): Promise<void> {
    const output = await this.run("replica", "--local", ...args);
    for (const [, id, address, pid] of output.matchAll(/^(r\d) +\S+ +(\S+) +(\d+) /gm)) {
      this.addresses.set(id!, address!);
      this.#processes.set(Number(pid), identify(Number(pid)));
    }
  }

  /** Ends the replicas, even if the program cannot, and removes the directory. */
  async clean(): Promise<void> {
    await this.run("replica", "--local", "stop").catch(() => {});
    for (const process of this.#processes.values()) await endProcess(process, LIMIT_MS);
    // Windows refuses while a process still has it as its working directory.
    await eventually(() => Deno.remove(this.directory, { recursive: true }).then(() => true), {
      withinMs: LIMIT_MS,
      what: `${this.directory} is removed`,
    });
  }
}

/**
 * The exit code, stdout and stderr of a process. On Windows the children of a binary inherit its pipes, so after
 * `--detach` these stay open as long as the cluster runs.
 */
async function outcomeOf(child: Deno.ChildProcess): Promise<{ code: number; texts: string[] }> {
  const texts = ["", ""];
  let ended = 0;
  [child.stdout, child.stderr].forEach(async (stream, at) => {
    for await (const text of stream.pipeThrough(new TextDecoderStream())) texts[at] += text;
    ended++;
  });
  const { code } = await child.status;
  await until({ clock: REAL_CLOCK, everyMs: 10, withinMs: DRAIN_MS }, () => ended === texts.length);
  return { code, texts };
}

/** Our environment, without the variables that would lead the program to another cluster. */
function environment(): Record<string, string> {
  const kept = Object.entries(Deno.env.toObject())
    .filter(([name]) => !/^(QUARTET_.*|VIEW|IPPORT|K|PORT|PATH)$/i.test(name));
  const PATH = [dirname(Deno.execPath()), Deno.env.get("PATH")].join(IS_WINDOWS ? ";" : ":");
  return { ...Object.fromEntries(kept), PATH, NO_COLOR: "1" };
}

function clusterFile(secret: string): string {
  const listeners = IDS.map(() => [0, 0].map((port) => Deno.listen({ hostname: "127.0.0.1", port })));
  const replicas = listeners.map(([wire, http], index) =>
    `[[replica]]\nid = "${IDS[index]}"\n` +
    `address = "127.0.0.1:${wire!.addr.port}"\nhttp = "127.0.0.1:${http!.addr.port}"\n`
  );
  for (const listener of listeners.flat()) listener.close();
  return `cluster = "smoke"
default_keyspace = "main"
secret = "${secret}"
${replicas.join("")}
[keyspace.main]
keys = "text"
partitioner = "consistent-hash"
replication = 3
[keyspace.ledger]
mode = "strong"
keys = "text"
replication = 3
[settings]
tls = "required"
`;
}

function expectText(text: string, part: string): void {
  if (!text.includes(part)) throw new Error(`expected "${part}", but got: ${text.slice(0, 500)}`);
}

/** Fetches a page from r1 over HTTPS, with the certificate that the program prints as the authority. */
async function fetchPage(trial: Trial, secret: string, path: string): Promise<string> {
  using client = Deno.createHttpClient({ caCerts: [await trial.run("client", "certificate")] });
  const headers = { Authorization: `Bearer ${secret}` };
  const response = await fetch(`https://${trial.addresses.get("r1")}${path}`, {
    client,
    headers,
    signal: AbortSignal.timeout(LIMIT_MS),
  });
  const text = await response.text();
  if (!response.ok) throw new Error(`${path} answered ${response.status}: ${text}`);
  return text;
}

/** The steps in order, by name. */
function stepsOf(trial: Trial): Record<string, () => Promise<unknown>> {
  let secret = "";
  const client = (...args: string[]): Promise<string> =>
    trial.run("client", "--tls", "--timeout", "30s", ...args);
  return {
    "print the version": async () => expectText(await trial.run("--version"), `quartet ${manifest.version}`),
    "print the notices": async () =>
      expectText(await trial.run("help", "notices"), "Permission is hereby granted"),
    "start three replicas with TLS": async () => {
      secret = (await trial.run("client", "secret", "--first")).trim();
      await Deno.writeTextFile(join(trial.directory, "cluster.toml"), clusterFile(secret), { mode: 0o600 });
      await trial.local("--detach");
    },
    "put": async () => {
      await client("put", "greeting", VALUE, "ALL");
      await client("--keyspace", "ledger", "put", "greeting", VALUE);
    },
    "kill r1": async () => {
      await trial.local("kill", "r1");
      const port = Number(trial.addresses.get("r1")!.split(":")[1]);
      const isClosed = (): Promise<boolean> =>
        Deno.connect({ hostname: "127.0.0.1", port }).then((open) => open.close()).then(
          () => false,
          () => true,
        );
      await eventually(isClosed, { withinMs: LIMIT_MS, what: "the port of r1 is closed" });
    },
    "get without r1": async () => {
      expectText(await client("get", "greeting", "QUORUM"), VALUE);
      expectText(await client("--keyspace", "ledger", "get", "greeting"), VALUE);
    },
    "start r1 again": async () => {
      await trial.local("start", "r1");
      await trial.local("status");
    },
    "get from r1 over HTTPS": async () =>
      expectText(await fetchPage(trial, secret, "/v1/keyspaces/main/keys/greeting?level=ONE"), VALUE),
    "fetch the playground": async () =>
      expectText(await fetchPage(trial, secret, "/playground"), '<div id="root">'),
    "stop": () => trial.local("stop"),
  };
}

async function smoke(args: readonly string[]): Promise<number> {
  const { words, flags } = parseArguments(args, { help: { help: "show this text", short: "h" } });
  if (flags.has("help")) {
    print(HELP);
    return 0;
  }
  if (words.length !== 1) throw new UsageError("name one program, such as dist/quartet");
  const program = resolve(words[0]!);
  if (!attempt(() => Deno.statSync(program).isFile)) throw new UsageError(`there is no file ${program}`);
  Deno.env.set("NO_PROXY", "127.0.0.1");
  let isInterrupted = false;
  const signals: Deno.Signal[] = IS_WINDOWS ? ["SIGINT"] : ["SIGINT", "SIGTERM"];
  for (const signal of signals) Deno.addSignalListener(signal, () => isInterrupted = true);

  const trial = new Trial(program);
  try {
    for (const [name, step] of Object.entries(stepsOf(trial))) {
      try {
        if (isInterrupted) throw new Error("interrupted");
        await step();
        print(`ok      ${name}`);
      } catch (cause) {
        printError(`FAILED  ${name}: ${cause instanceof Error ? cause.message : cause}`);
        return 1;
      }
    }
    return 0;
  } finally {
    await trial.clean();
  }
}

if (import.meta.main) await runTask("smoke", smoke);
