/** `deno task cluster`: `quartet replica --local` under the name, and with the exit codes, of a task. @module */
import "../src/cli/nohup.ts";
import { join } from "@std/path";
import { ignoreDebugSignal } from "../src/cli/debugger.ts";
import { checkDeno } from "../src/cli/deno_version.ts";
import { ClusterFileError, localCommand } from "../src/cli/local/local_command.ts";
import { LOCAL_FLAGS } from "../src/cli/local/help.ts";
import { typedDeno } from "../src/cli/local/program.ts";
import { printErrorObject } from "../src/cli/local/status.ts";
import { parseArguments, refuseRepeatedList, UsageError } from "../src/cli/text/arguments.ts";
import { printError } from "./print.ts";
import { quartetProgram } from "../src/testing/quartet_command.ts";
import { ROOT } from "./repository.ts";

if (import.meta.main) {
  checkDeno({ runsReplicas: true });
  ignoreDebugSignal();
  try {
    const given = parseArguments(Deno.args, LOCAL_FLAGS);
    refuseRepeatedList(given, "accept-loss");
    await localCommand(given, {
      typed: `${typedDeno()} task cluster`,
      typedClient: `${typedDeno()} task client`,
      self: [Deno.execPath(), "run", "-A", join(ROOT, "scripts/cluster.ts")],
      program: quartetProgram(undefined),
      exits: "1 if the command fails, 2 if the command line is wrong, and 64 if the cluster file is wrong",
    });
    Deno.exit();
  } catch (error) {
    if (!(error instanceof Error)) throw error;
    if (Deno.args.includes("--json")) printErrorObject(error);
    else printError(error.message);
    Deno.exit(error instanceof ClusterFileError ? 64 : error instanceof UsageError ? 2 : 1);
  }
}
