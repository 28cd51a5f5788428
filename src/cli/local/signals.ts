/** Stops a supervisor on a signal, when its terminal closes, or when the command that started it exits. @module */
import { IS_UNDER_NOHUP } from "../nohup.ts";
import { watchLaunchers } from "./launchers.ts";

export function stopOnSignals(
  stop: (why: string) => void,
  { isDetached, report }: { readonly isDetached: boolean; readonly report: (line: string) => void },
): void {
  Deno.addSignalListener("SIGINT", () => stop("SIGINT"));
  if (Deno.build.os === "windows") return;
  Deno.addSignalListener("SIGTERM", () => stop("SIGTERM"));
  if (isDetached) return Deno.addSignalListener("SIGHUP", IS_UNDER_NOHUP ? () => {} : () => stop("SIGHUP"));
  const unwatch = watchLaunchers(() => stop("the command that started this cluster has exited"));
  // Detect nohup by its redirection of the output too. nohup makes its child ignore SIGHUP, but npx and deno task
  // do not pass that setting on to this process, whereas the redirection is always inherited.
  const hasTerminal = Deno.stdout.isTerminal() || Deno.stderr.isTerminal();
  // Under nohup or without a terminal, keep running after SIGHUP. Also stop watching the launchers, because the
  // same SIGHUP may end npx, and that must not stop the cluster.
  Deno.addSignalListener("SIGHUP", hasTerminal && !IS_UNDER_NOHUP ? () => stop("SIGHUP") : unwatch);
  // Do not let Ctrl-Z suspend the supervisor: a parent such as `deno task` would keep running, so the shell would
  // not get the terminal back.
  let isExplained = false;
  Deno.addSignalListener("SIGTSTP", () => {
    if (isExplained) return;
    isExplained = true;
    report(
      "Ctrl-Z does not suspend the cluster; Ctrl-C stops all replicas, and -d runs them in the background",
    );
  });
}
