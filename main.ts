/** The entry point of the `quartet` command. @module */

// The listener is added before the import. Why: log rotation sends SIGHUP, which would kill a replica that is
// starting.
if (Deno.args[0] === "replica" && Deno.build.os !== "windows") Deno.addSignalListener("SIGHUP", () => {});

const { quartet } = await import("./src/cli/quartet.ts");

Deno.exit(await quartet(Deno.args));
