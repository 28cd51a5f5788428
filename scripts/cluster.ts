/** `deno task cluster`: starts the replicas of `cluster.toml` on this machine, and controls them. @module */
import { dirname, join, resolve } from "@std/path";
import { readConfigFile } from "../src/config/file/config_file.ts";
import { CLUSTER_VERBS, clusterCommand } from "../src/cli/local/cluster_command.ts";
import type { ClusterSetup } from "../src/cli/local/data_directory.ts";
import { attempt } from "../src/cli/local/os_process.ts";
import { typedDeno, typedPath } from "../src/cli/local/program.ts";
import { SUPERVISE_VERB } from "../src/cli/local/supervisor.ts";
import { type Flags, parseArguments, UsageError } from "../src/cli/text/arguments.ts";
import { flagLines, rowLines, showHelp } from "../src/cli/text/help_text.ts";
import { Output } from "../src/cli/text/output.ts";
import { printError } from "./print.ts";
import { quartetProgram } from "./quartet_command.ts";
import { ROOT } from "./repository.ts";

const DEFAULT_CONFIG = "cluster.toml";
const FLAGS: Flags = {
  config: { value: "FILE", help: "the configuration; default: cluster.toml" },
  data: { value: "DIR", help: "data directory for all replicas; default: data, next to the configuration" },
  binary: { value: "FILE", help: "run this compiled quartet instead of the sources" },
  detach: { help: "start in the background", short: "d" },
  follow: { help: "with logs: also show new lines", short: "f" },
  help: { help: "show this text", short: "h" },
};

const HELP = `deno task cluster – the replicas of cluster.toml on this machine

USAGE
  deno task cluster        start all replicas, show their logs, stop them on Ctrl-C
  deno task cluster -d     start them in the background
  deno task cluster VERB   control them

VERBS
${
  rowLines(Object.entries(CLUSTER_VERBS).map(([verb, [names, help]]) => [`${verb} ${names}`.trimEnd(), help]))
    .join(
      "\n",
    )
}

FLAGS
${flagLines(FLAGS).join("\n")}

A cluster that was started with --config or --data needs the same flags in later commands.

EXIT CODES
  0   success
  1   the command failed
  2   the command line is wrong
  64  the configuration is wrong

EXAMPLES
  deno task cluster -d && deno task client put 7 hello TWO
  deno task cluster kill r3 r4
  deno task cluster --config other.toml --binary dist/quartet
`;

async function run(args: readonly string[]): Promise<void> {
  const { words: [verb, ...names], flags } = parseArguments(args, FLAGS);
  if (flags.has("help") || verb === "help") {
    return showHelp(HELP, new Output({ isJson: false }), { isAsked: true });
  }
  const isFile = (path: string): boolean => attempt(() => Deno.statSync(path).isFile) ?? false;
  const configFile = resolve(flags.get("config") ?? DEFAULT_CONFIG);
  const config = await readConfigFile(configFile);
  if (!config.ok) {
    printError(config.failure.join("\n"));
    Deno.exit(64);
  }
  const defaultDirectory = join(dirname(configFile), "data");
  const dataDirectory = resolve(flags.get("data") ?? defaultDirectory);
  if (isFile(dataDirectory)) {
    throw new UsageError(`--data ${flags.get("data")}: this is a file, not a directory`);
  }
  const binary = flags.has("binary") ? resolve(flags.get("binary")!) : undefined;
  if (binary !== undefined && !isFile(binary)) {
    throw new UsageError(`--binary ${binary}: no such file; make it with deno task compile`);
  }
  const forConfig = configFile === resolve(DEFAULT_CONFIG) ? "" : ` --config ${typedPath(configFile)}`;
  const forData = dataDirectory === defaultDirectory ? "" : ` --data ${typedPath(dataDirectory)}`;
  const taskCommand = `${typedDeno()} task cluster${forConfig}${forData}`;
  const files = ["--config", configFile, "--data", dataDirectory];
  const withBinary = binary === undefined ? [] : ["--binary", binary];
  const supervisor = ["run", "-A", join(ROOT, "scripts/cluster.ts"), ...files, ...withBinary, SUPERVISE_VERB];
  const setup: ClusterSetup = {
    configFile,
    dataDirectory,
    program: quartetProgram(binary),
    config: config.value,
    clusterCommand: taskCommand,
    startCommand: taskCommand,
    clientCommand: `${typedDeno()} task client${forConfig}`,
    supervisor: [Deno.execPath(), ...supervisor],
  };
  await clusterCommand(setup, {
    verb,
    names,
    isDetached: flags.has("detach"),
    isFollowing: flags.has("follow"),
  });
}

if (import.meta.main) {
  try {
    await run(Deno.args);
    Deno.exit();
  } catch (error) {
    if (!(error instanceof Error)) throw error;
    printError(error.message);
    Deno.exit(error instanceof UsageError ? 2 : 1);
  }
}
