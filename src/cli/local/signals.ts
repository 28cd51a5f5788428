/** What ends a supervisor: signals, a closed terminal, and the end of the command that has started it. @module */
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
  // nohup also ignores SIGHUP, but npx and deno task do not pass that on. Its redirections always arrive.
  const hasTerminal = Deno.stdout.isTerminal() || Deno.stderr.isTerminal();
  // The same signal may end npx, which must not stop the cluster then.
  Deno.addSignalListener("SIGHUP", hasTerminal && !IS_UNDER_NOHUP ? () => stop("SIGHUP") : unwatch);
  // If Ctrl-Z suspended the supervisor, a parent such as `deno task` would still keep the terminal from the shell.
  let isExplained = false;
  Deno.addSignalListener("SIGTSTP", () => {
    if (isExplained) return;
    isExplained = true;
    report(
      "Ctrl-Z does not suspend the cluster; Ctrl-C stops all replicas, and -d runs them in the background",
    );
  });
}
