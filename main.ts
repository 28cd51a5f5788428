/** The entry point of the `quartet` command. @module */
import "./src/cli/nohup.ts";
import { checkDeno } from "./src/cli/deno_version.ts";

checkDeno({ runsReplicas: Deno.args[0] === "replica" });

// The listener is added before the import. Why: log rotation sends SIGHUP, which would kill a replica that is
// starting.
if (Deno.args[0] === "replica" && Deno.build.os !== "windows") Deno.addSignalListener("SIGHUP", () => {});

// The bundle cannot have an `await` here; see `scripts/compile/binary.ts`. Without one, Deno would exit with 0 if the
// command waited for something that can no longer happen. `Deno.exit` does not fire `beforeunload`.
Deno.exitCode = 1;
addEventListener("beforeunload", () => {
  const message = "error: quartet ended before its command was done, because nothing was left to wait for; " +
    "this is a bug in quartet or Deno, and the command may have had some effect\n";
  Deno.stderr.writeSync(new TextEncoder().encode(message));
});
import("./src/cli/quartet.ts").then(({ quartet }) => quartet(Deno.args)).then(Deno.exit);
