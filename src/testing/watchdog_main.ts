/**
 * The process of a `Watchdog`. When stdin ends, it kills the replicas of the cluster in the given directory.
 * Then it removes the directory, unless it has received any input.
 * @module
 */
import { join } from "@std/path";
import { keepDebuggerClosed } from "../cli/debugger.ts";
import { endProcess } from "../cli/local/os_process.ts";
import { findReplicas } from "../cli/local/replica_process.ts";

keepDebuggerClosed();
const directory = Deno.args[0]!;
const input = await new Response(Deno.stdin.readable).arrayBuffer();
await Promise.all(findReplicas(join(directory, "data")).replicas.map((replica) => endProcess(replica, 0)));
if (input.byteLength === 0) await Deno.remove(directory, { recursive: true });
