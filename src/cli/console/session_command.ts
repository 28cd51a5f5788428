/**
 * `quartet client` without a verb: opens a console on a terminal, and otherwise runs a script from stdin.
 * @module
 */
import { QUARTET_VERSION } from "../../base/quartet_version.ts";
import { Caller, type CallerOptions } from "../../client/caller.ts";
import type { ClusterConfig } from "../../config/cluster.ts";
import { presentCluster } from "../cluster/present.ts";
import type { Output } from "../text/output.ts";
import { reportFailure } from "../text/receipt.ts";
import { runConsole } from "./console.ts";
import { HistoryFile, historyPath } from "./history_file.ts";
import { linesOf, runScript } from "./script.ts";
import { Session } from "./session.ts";
import { knownCluster, SessionState } from "./session_state.ts";

/** Options from the command line. */
export interface SessionCommand {
  readonly options: CallerOptions;
  readonly config?: ClusterConfig;
  /** The path of the cluster file, if there is one. */
  readonly file?: string;
  readonly output: Output;
  readonly keyspace?: string;
  readonly timeoutMs?: number;
  readonly failsOver: boolean;
  readonly keepsGoing: boolean;
}

/** Whether stdin and stdout are terminals. */
export function isAtTerminal(): boolean {
  return Deno.stdin.isTerminal() && Deno.stdout.isTerminal();
}

/** Runs the console or the script. Returns the exit code, or undefined if stdin was empty. */
export async function sessionCommand(command: SessionCommand): Promise<number | undefined> {
  const { output, failsOver, keepsGoing, timeoutMs } = command;
  const history = new HistoryFile(
    isAtTerminal() ? historyPath(Deno.env) : undefined,
    (text) => output.note(text),
  );
  const place = await findPlace(command);
  if (typeof place === "number") return place;
  const { caller, state } = place;
  const session = new Session({
    caller,
    state,
    failsOver,
    isScript: !isAtTerminal(),
    history: () => history.lines,
    config: command.config,
    file: command.file,
    timeoutMs,
  });
  try {
    if (!isAtTerminal()) {
      return await runScript(linesOf(Deno.stdin.readable), session, output, { keepsGoing });
    }
    output.note(
      `quartet ${QUARTET_VERSION}, replicas ${state.cluster.replicas.join(" ")}. ` +
        "Type help for a list of verbs, Tab to complete, Ctrl-D to exit.",
    );
    const message = await session.checkCoordinator(output.paintErr);
    if (message !== undefined) output.note(message);
    return await runConsole(session, history, output);
  } finally {
    caller.close();
  }
}

/** Lists the replicas and picks the initial coordinator. Returns an exit code if the listing fails. */
async function findPlace(
  { options, config, output, keyspace }: SessionCommand,
): Promise<{ caller: Caller; state: SessionState } | number> {
  const first = new Caller(options);
  const present = await presentCluster({ caller: first, config });
  if (!present.ok) {
    first.close();
    return reportFailure(present.failure, output);
  }
  const { members } = present.value;
  let begin = options.coordinator;
  if (begin === undefined) {
    // If no replica answers, the session starts with the first replica, which may come up later.
    const { result, replica } = await first.request({ op: "status" });
    begin = result.ok ? replica : members[0]!.id;
    if (result.ok && result.value.kind === "status") begin = result.value.status.id;
  }
  first.close();
  const state = new SessionState(knownCluster(present.value), begin);
  state.keyspace = keyspace;
  const caller = first.another();
  caller.link.learn(members);
  return { caller, state };
}
