/** `lock`: runs a command under a lock. @module */
import { onAbort } from "../../../client/abort.ts";
import type { Lock } from "../../../client/library/lock.ts";
import { openClient } from "../../../client/library/open_client.ts";
import { QuartetError } from "../../../client/library/quartet_error.ts";
import { ERRORS } from "../../../protocol/error_codes.ts";
import { endProcess, type ListedProcess, listProcesses } from "../../local/os_process.ts";
import { EXIT_LOCK_LOST, EXIT_NO_COMMAND } from "../../text/exit_codes.ts";
import type { Output } from "../../text/output.ts";
import { printable } from "../../../base/printable.ts";
import { reportFailure } from "../../text/receipt.ts";
import { EXIT_STOPPED, StopSignal } from "../../text/stop_signal.ts";
import { defineVerb, durationFlag, OTHER_WORDS, WORD } from "../../text/syntax.ts";
import type { Call, Verb } from "../../text/verb.ts";

/** The time between SIGTERM and SIGKILL if the lock is lost, and after a signal, when it is still held. */
const LOST_GRACE_MS = 1000;
const STOP_GRACE_MS = 30_000;

/** A wait that takes longer is reported. */
const QUIET_MS = 1000;

/** `lock NAME -- COMMAND…` */
export const LOCK: Verb = defineVerb({
  name: "lock",
  words: "NAME -- COMMAND…",
  summary: "runs a command while it holds a lock",
  details:
    `Waits for the lock, runs COMMAND, releases the lock, and exits with the code of COMMAND. Callers get the
lock in the order in which they asked. It needs a strong keyspace with text keys.

The lock is renewed while COMMAND runs. If that fails for --ttl, the lock is lost: COMMAND and its children get
SIGTERM, and SIGKILL a second later, and the exit code is ${EXIT_LOCK_LOST}. If quartet itself is killed or paused, COMMAND
goes on without the lock. So COMMAND gets QUARTET_FENCING, a number that is greater for each holder, and
QUARTET_LOCK_KEY, a key that a transaction can require to exist.

EXAMPLES
  quartet client lock nightly --keyspace ledger -- ./report.sh --all
  quartet client lock deploy --keyspace ledger --ttl 30s --wait 5m -- make deploy`,
  operands: { name: WORD, program: WORD, args: OTHER_WORDS },
  flags: {
    ttl: durationFlag("how long the lock outlives a holder that has died; default: 10s", 100),
    wait: durationFlag("exit with 5 if the lock is not free within this time; default: no limit", 100),
  },
  isWrite: true,
  isOfShell: true,
  prepare: ({ name, program, args }, { ttl, wait }) => (call) =>
    runLocked(call, { name, command: [program, ...args], ttlMs: ttl, waitMs: wait }),
});

interface Given {
  readonly name: string;
  readonly command: readonly string[];
  readonly ttlMs: number | undefined;
  readonly waitMs: number | undefined;
}

async function runLocked(
  { caller, keyspace, output }: Call,
  { name, command, ttlMs, waitMs }: Given,
): Promise<number> {
  using signals = new StopSignal(() => {});
  const { signal } = signals.stop;
  const noting = setTimeout(() => output.note(`waiting for the lock ${printable(name)}`), QUIET_MS);
  try {
    await using kv = await openClient(caller, { keyspace, timeout_ms: caller.timeoutMs });
    await using lock = await kv.lock(name, { ttl_ms: ttlMs, timeout_ms: waitMs, signal });
    clearTimeout(noting);
    return await runUnder(lock, command, signals, output);
  } catch (error) {
    if (!(error instanceof QuartetError)) throw error;
    if (signal.aborted) return EXIT_STOPPED;
    const code = reportFailure(error.failure, output, { isRead: true });
    return error.code === "timeout" ? ERRORS.unavailable.exit : code;
  } finally {
    clearTimeout(noting);
  }
}

/** Runs the command, and returns when it has ended. */
async function runUnder(
  lock: Lock,
  [program, ...args]: readonly string[],
  { stop, leave }: StopSignal,
  output: Output,
): Promise<number> {
  const env = { QUARTET_FENCING: String(lock.fencing), QUARTET_LOCK_KEY: String(lock.key) };
  let child: Deno.ChildProcess;
  try {
    child = new Deno.Command(program!, { args, env }).spawn();
  } catch (cause) {
    output.note(`${output.paintErr.red("error")}: ${printable((cause as Error).message)}`);
    return EXIT_NO_COMMAND;
  }
  const endings: Promise<unknown>[] = [];
  const ending: ListedProcess[] = [];
  const end = (graceMs: number) => (): void => {
    ending.push(...familyOf(child.pid));
    endings.push(...ending.map((process) => endProcess(process, graceMs)));
  };
  const stops = [
    onAbort(lock.signal, end(LOST_GRACE_MS)),
    onAbort(stop.signal, end(STOP_GRACE_MS)),
    onAbort(leave.signal, end(0)),
    ignoreHangup(),
  ];
  const { code } = await child.status;
  for (const ended of endings) await ended;
  for (const each of stops) each();
  if (!lock.signal.aborted) return code;
  output.note(`${output.paintErr.red("the lock is lost")}: ${printable(lock.signal.reason.message)}`);
  return EXIT_LOCK_LOST;
}

/**
 * A terminal that closes signals the command itself, which needs the lock for as long as it goes on. Called after the
 * command has started, so that it inherits the effect of `nohup`. Returns a function that ends the ignoring.
 */
function ignoreHangup(): () => void {
  const ignore = (): void => {};
  if (Deno.build.os === "windows") return ignore;
  Deno.addSignalListener("SIGHUP", ignore);
  return () => Deno.removeSignalListener("SIGHUP", ignore);
}

/** A process and its descendants, parents first. */
function familyOf(pid: number): ListedProcess[] {
  const all = listProcesses();
  const family = all.filter((each) => each.pid === pid);
  for (const member of family) family.push(...all.filter(({ parent }) => parent === member.pid));
  return family;
}
