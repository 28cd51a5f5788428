/** The entry point of the `quartet` command. @module */
import { preserveNohup } from "./src/cli/nohup.ts";
import { keepDebuggerClosed } from "./src/cli/debugger.ts";
import { checkDeno } from "./src/cli/deno_version.ts";

checkDeno({ runsReplicas: Deno.args[0] === "replica" });

// A replica reopens its log on SIGHUP, even under `nohup`. Until it does, log rotation must not kill it.
if (Deno.args[0] !== "replica") preserveNohup();
else if (Deno.build.os !== "windows") Deno.addSignalListener("SIGHUP", () => {});
keepDebuggerClosed();

// The bundle cannot have an `await` here; see `scripts/compile/binary.ts`. Without one, Deno would exit with 0 if the
// command waited for something that can no longer happen. `Deno.exit` does not fire `beforeunload`.
Deno.exitCode = 1;
addEventListener("beforeunload", () => {
  const message = "error: quartet ended before its command was done, because nothing was left to wait for; " +
    "this is a bug in quartet or Deno, and the command may have had some effect\n";
  Deno.stderr.writeSync(new TextEncoder().encode(message));
});
import("./src/cli/quartet.ts").then(({ quartet }) => quartet(Deno.args)).then(Deno.exit);
