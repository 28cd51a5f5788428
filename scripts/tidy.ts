/** `deno task tidy`: checks the structure of the code base. The tests run the same checks. @module */
import { fromFileUrl, join } from "@std/path";
import { print, printError } from "./print.ts";
import { answerWords } from "./task.ts";
import { checkFile, checkTopLevel } from "./tidy/file_rules.ts";
import { checkEntries, checkImports, type ImportTable, matches } from "./tidy/import_rules.ts";
import { checkCircles } from "./tidy/circle_rules.ts";
import { checkMarks } from "./tidy/mark_rules.ts";
import { describeProblem, type Problem } from "./tidy/problem.ts";
import { checkPurity } from "./tidy/purity_rules.ts";
import { readSources } from "./tidy/source_files.ts";
import { SourceText } from "./tidy/source_text.ts";

/** The allowed imports of each folder of `src/`. Files and subfolders can have additional entries. */
const IMPORTS: ImportTable = {
  base: [],
  ports: ["base"],
  versions: ["base"],
  membership: ["base"],
  consensus: ["base"],
  checker: ["base"],
  protocol: ["base", "versions"],
  storage: ["base", "ports"],
  config: ["base", "protocol", "membership"],
  messages: ["base", "versions", "protocol", "membership", "consensus", "config"],
  placement: ["base", "ports", "versions", "protocol", "membership", "config", "messages"],
  replica: [
    "base",
    "ports",
    "versions",
    "protocol",
    "membership",
    "consensus",
    "config",
    "messages",
    "placement",
  ],
  "replica/runner.ts": ["storage"],
  "replica/configuration_file.ts": ["storage"],
  "replica/history_file.ts": ["storage"],
  "replica/birth_file.ts": ["storage", "replica/directory"],
  "replica/core": [],
  "replica/expiry": ["replica/core"],
  "replica/merkle": ["replica/expiry"],
  "replica/feed": ["replica/core"],
  "replica/sessions": ["replica/core", "replica/feed"],
  "replica/tombstones": ["replica/core", "replica/feed", "replica/merkle"],
  "replica/repair": [
    "replica/core",
    "replica/merkle",
    "replica/feed",
    "replica/tombstones",
  ],
  "replica/directory": ["replica/core", "replica/tombstones", "replica/repair"],
  "replica/eventual": [
    "replica/core",
    "replica/sessions",
    "replica/feed",
    "replica/expiry",
    "replica/tombstones",
    "replica/merkle",
    "replica/directory",
  ],
  "replica/strong": [
    "replica/core",
    "replica/sessions",
    "replica/expiry",
    "replica/directory",
    "replica/watch/history.ts",
    "replica/watch/saved_history.ts",
  ],
  "replica/watch": ["replica/core", "replica/eventual/siblings.ts"],
  transport: ["base", "versions", "protocol", "config", "membership", "messages"],
  "transport/codec": ["consensus/messages.ts", "transport"],
  client: ["base", "protocol"],
  "client/connection.ts": [
    "transport/codec",
    "transport/connection/line_channel.ts",
    "transport/connection/tcp_connect.ts",
    "transport/connection/obstruction.ts",
    "config",
    "transport/greeting.ts",
    "transport/handshake.ts",
    "transport/tls/dial.ts",
    "transport/hello.ts",
    "transport/secret_proof.ts",
  ],
  "client/known_cluster.ts": ["config/local.ts"],
  "client/tcp_link.ts": ["config", "transport/connection/tcp_connect.ts"],
  "client/library": ["client", "versions", "transport/codec"],
  "client/library/connect.ts": ["config"],
  adapters: ["protocol", "client/library", "client/counter.ts", "client/warning.ts"],
  // `sim` may import storage. Why: the simulator runs the real engine and reads its content.
  sim: [
    "base",
    "ports",
    "versions",
    "membership",
    "protocol",
    "config",
    "messages",
    "placement",
    "replica",
    "storage",
    "transport/codec",
    "client/caller.ts",
    "client/client.ts",
    "client/clock.ts",
    "client/freezes.ts",
    "client/library/changes.ts",
    "client/library/kv_client.ts",
    "client/library/kv_types.ts",
    "client/library/queue_types.ts",
    "client/library/observer.ts",
    "client/library/open_client.ts",
    "client/watch.ts",
    "checker",
    "consensus",
  ],
  // `host` may import http. Why: the host starts the HTTP server in the process of the replica.
  host: [
    "base",
    "ports",
    "protocol",
    "membership",
    "config",
    "messages",
    "placement",
    "replica",
    "transport",
    "storage",
    "http",
    "client",
  ],
  backup: ["base", "protocol", "config", "client/library", "client/pages.ts", "client/existing_keys.ts"],
  "backup/files": [
    "backup",
    "transport/codec",
    "host/busy_file.ts",
    "host/deno_disk.ts",
    "host/disk_error.ts",
  ],
  manual: [],
  view: ["base", "versions", "protocol", "config", "placement", "replica/core"],
  http: [
    "base",
    "protocol",
    "config",
    "replica/core",
    "transport",
    "client",
    "manual",
    "view",
  ],
  "http/dashboard": ["http", "placement", "versions"],
  playground: [
    "base",
    "versions",
    "protocol",
    "messages",
    "placement",
    "replica/strong/state",
    "sim",
    "checker",
    "view",
  ],
  "sim/simulation.ts": ["view/remedies.ts"],
  "view/ask_statuses.ts": ["client"],
  start: [
    "base",
    "ports",
    "protocol",
    "membership",
    "config",
    "messages",
    "placement",
    "storage",
    "replica",
    "client",
    "host",
    "http",
    "view",
  ],
  cli: ["*"],
  testing: ["*"],
  main: ["cli"],
};

/**
 * The edges: the files and folders that may import packages and access the real clock, disk and network.
 * `settle.ts` needs no clock, but is listed for yielding to the event loop.
 */
const EDGES = [
  "host",
  "http",
  "cli",
  "view",
  "playground/browser",
  "config/file",
  "backup/files",
  "base/permission.ts",
  "base/real_time.ts",
  "base/shell_word.ts",
  "client/warning.ts",
  "client/connection.ts",
  "client/tcp_link.ts",
  "client/real_clock.ts",
  "client/library/connect.ts",
  "transport/connection/descriptors.ts",
  "transport/connection/dials.ts",
  "transport/connection/lookups.ts",
  "transport/connection/tcp_connect.ts",
  "transport/secret_proof.ts",
  "transport/tls",
  "transport/repeat.ts",
  "transport/tcp_transport.ts",
  "sim/world/settle.ts",
  "adapters",
  "start",
  "testing",
];

/** The shrinker must be as deterministic as the simulator, so that a seed always shrinks to the same scenario. */
const SHRINKER = "scripts/sim/shrinker.ts";

/** The folders that must have no circular imports. */
const WITHOUT_CIRCLES = ["src/", "scripts/", "tests/harness/operator/"];

/** All violations in these files. Paths are relative to the root of the repository, with `/`. */
export function checkTree(files: readonly { readonly path: string; readonly text: string }[]): Problem[] {
  const problems: Problem[] = [];
  const sources = files.map(({ path, text }) => new SourceText(path, text));
  const product = sources.filter(({ path }) => path.startsWith("src/"));
  const layered = sources.filter(({ path }) => WITHOUT_CIRCLES.some((folder) => path.startsWith(folder)));
  problems.push(...checkMarks(product), ...checkCircles(layered));
  for (const file of sources) {
    const { path } = file;
    problems.push(...checkFile(file));
    if (path === SHRINKER) problems.push(...checkPurity(file));
    if (path !== "main.ts" && !path.startsWith("src/")) continue;
    problems.push(...checkImports(file, IMPORTS, EDGES));
    const inside = path.slice("src/".length);
    if (path !== "main.ts" && !EDGES.some((edge) => matches(inside, edge))) {
      problems.push(...checkPurity(file));
    }
    const folder = inside.split("/")[0]!;
    if (path !== "main.ts" && inside.includes("/") && !Object.hasOwn(IMPORTS, folder)) {
      problems.push({
        path,
        line: 1,
        rule: `unknown folder ${folder}`,
        wayOut: "add a row for the folder to the table in scripts/tidy.ts",
      });
    }
  }
  return problems;
}

/** Checks the source files of the repository at `root`, and the files and directories at its top level. */
export async function checkRepository(root: string): Promise<Problem[]> {
  const files = await readSources(root, ["main.ts", "src", "scripts", "tests"]);
  const { exports = {} } = JSON.parse(await Deno.readTextFile(join(root, "deno.json")));
  return [...checkTree(files), ...checkEntries(exports), ...checkTopLevel(await trackedPaths(root))];
}

/**
 * Lists the files that git tracks, which excludes untracked files. The list is empty if git is unavailable.
 */
async function trackedPaths(root: string): Promise<string[]> {
  try {
    const { success, stdout } = await new Deno.Command("git", {
      args: ["-C", root, "ls-files"],
      stderr: "null",
    })
      .output();
    return success ? new TextDecoder().decode(stdout).split("\n").filter((path) => path !== "") : [];
  } catch {
    // git is not installed.
    return [];
  }
}

const HELP = `deno task tidy: checks the structure of the code base

It checks imports between folders, circular imports, access to the clock, network and other parts of the machine, the
names of marks and files, and the files in the root directory. For each violation it prints the file, the line, the rule
and a way to fix it.`;

if (import.meta.main) {
  const answered = answerWords(Deno.args, HELP);
  if (answered !== undefined) Deno.exit(answered);
  const problems = await checkRepository(fromFileUrl(new URL("..", import.meta.url)));
  for (const problem of problems) printError(describeProblem(problem));
  print(problems.length === 0 ? "tidy: no violations" : `tidy: ${problems.length} violations`);
  if (problems.length > 0) Deno.exitCode = 1;
}
