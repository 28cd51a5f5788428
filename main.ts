/** The entry point of the `quartet` command. @module */
import { preserveNohup } from "./src/cli/nohup.ts";
import { ignoreDebugSignal, keepDebuggerClosed } from "./src/cli/debugger.ts";
import { checkDeno } from "./src/cli/deno_version.ts";

checkDeno({ runsReplicas: Deno.args[0] === "replica" });

// Under `nohup`, other commands keep ignoring SIGHUP. A replica listens for the signal even then, because SIGHUP
// makes it reopen its log. Until the replica has added that listener, the empty handler keeps log rotation from
// killing the process.
if (Deno.args[0] !== "replica") preserveNohup();
else if (Deno.build.os !== "windows") Deno.addSignalListener("SIGHUP", () => {});
if (Deno.args[0] === "replica") ignoreDebugSignal();
else keepDebuggerClosed();

// Report a failure if the event loop runs empty before the command is done. Otherwise Deno would exit with 0 when
// the command waits for something that can no longer happen. A top-level `await` would detect that, but the bundle
// cannot have one (see `scripts/compile/binary.ts`). A finished command calls `Deno.exit`, which does not fire
// `beforeunload`.
Deno.exitCode = 1;
addEventListener("beforeunload", () => {
  const message = "error: quartet ended before its command was done, because nothing was left to wait for; " +
    "this is a bug in quartet or Deno, and the command may have had some effect\n";
  Deno.stderr.writeSync(new TextEncoder().encode(message));
});
import("./src/cli/quartet.ts").then(({ quartet }) => quartet(Deno.args)).then(Deno.exit);
