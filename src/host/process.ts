/** Runs one replica as a process, with signals and exit codes. @module */
import { type ClusterConfig, placeText } from "../config/cluster.ts";
import type { ReplicaId } from "../membership/replica_id.ts";
import { keyspacesOf } from "../placement/keyspace.ts";
import type { ActiveFault } from "../protocol/fault.ts";
import type { PeerStatus } from "../protocol/reply.ts";
import { CorruptionError } from "../storage/corruption.ts";
import { tableNumbers } from "../storage/table/table_writer.ts";
import { DirectoryLostError } from "./deno_disk.ts";
import { changesView } from "../http/routes/members.ts";
import { HttpFront } from "../http/server/http_front.ts";
import { AnswerTurns } from "../transport/connection/answer_turns.ts";
import { TcpTransport } from "../transport/tcp_transport.ts";
import type { TransportOptions } from "../transport/transport_options.ts";
import { Host } from "./host.ts";
import { type HostOptions, HttpAddressError } from "./host_options.ts";
import { TooFewFilesError } from "./open_files.ts";
import { DirectoryError } from "../storage/identity.ts";
import type { HostLog } from "./log.ts";
import type { OpenStore, Replacement } from "./open_store.ts";

/** Maximum time that a shutdown waits for HTTP requests in flight before stopping the replica. */
const DRAIN_MS = 2000;

/**
 * Maximum time that requests are held while the replica is replaced. For HTTP the time is measured from the
 * call to `hold`, and for the wire protocol from the start of the new replica. The limit does not apply while
 * no replica is running.
 */
const HOLD_MS = 5000;

/** Longest time that requests wait for the new replica to connect to its peers. */
const MEET_MS = 2000;
const POLL_MS = 20;

/** Exit codes of a replica that was not stopped cleanly. */
export const EXIT = { corrupt: 9, bug: 70, secondSignal: 130 } as const;

/**
 * Stops the replica, calls `between`, and starts a new replica, holding requests in the meantime. Resolves
 * when the new replica is ready. Does nothing if the process is exiting or has lost its data directory.
 *
 * `met` resolves when the held requests are released. The requests are held until the new replica has
 * connected to the required peers and their answers count towards consistency levels again. A time limit also
 * releases the requests.
 */
export type Replace = (
  next: Replacement,
  between?: () => Promise<void>,
) => Promise<{ readonly met: Promise<void>; readonly isRefused?: boolean }>;

/** Controls the replica of a process, and can replace it while clients stay connected. */
export interface Replaceable {
  readonly replace: Replace;
  /** The reason why the replica cannot use another configuration; undefined if no reason is known. */
  readonly problemOf: (config: ClusterConfig) => string | undefined;
  /** The peers that the replica considers alive. */
  readonly alivePeers: () => readonly ReplicaId[];
  /** Whether an injected `cut` fault blocks traffic to or from `peer`. */
  readonly isCutFrom: (peer: ReplicaId) => boolean;
  /**
   * Makes new requests wait, for a limited time. Resolves when the requests in flight have ended, or after
   * `withinMs`.
   */
  readonly hold: (options?: { readonly withinMs: number }) => Promise<void>;
  /** Releases the held requests, if a replica is running. */
  readonly release: () => void;
  /** Changes settings of the running replica. Requires: `isLiveChange`. */
  readonly configure: (config: ClusterConfig) => void;
  /** Whether the data directory dates from the bootstrap of the cluster; undefined while unknown. */
  readonly isFirst: () => boolean | undefined;
  /** Shuts the process down as if by a stop signal. Called when the cluster has removed the replica. */
  readonly leave: () => void;
}

/** Options of `runProcess`. */
export interface ProcessOptions extends Omit<HostOptions, "log" | "halt" | "onLost" | "openHttp" | "turns"> {
  /** Called once, before the replica starts. */
  readonly onReplaceable?: (process: Replaceable) => void;
  readonly log: HostLog;
  /** Print a line to stdout or stderr, for the person or program that started the process. */
  readonly print: (line: string) => void;
  readonly printError: (line: string) => void;
}

/**
 * Runs a replica until a stop signal, or until the cluster removes it. Then stops it cleanly and resolves to
 * the exit code. Throws the errors of `Host.start`.
 */
export async function runProcess(options: ProcessOptions): Promise<number> {
  const { id, config, dataDirectory, log, print, printError } = options;
  const left = Promise.withResolvers<string>();
  const signal = Promise.race([firstSignal(() => Deno.exit(EXIT.secondSignal)), left.promise]);
  /** Tables that were found damaged. */
  const damaged: string[] = [];
  let current: Replacement = { id, config, dataDirectory };
  /** The injected faults that carry over to the replacement replica. */
  let faults: readonly ActiveFault[] = [];
  /** The open store of the replaced replica, if its replacement reuses the store. */
  let store: OpenStore | undefined;
  const front = new HttpFront(changesView);
  const turns = new AnswerTurns((wake) => void setTimeout(wake));
  /** A restart must not force a recovery again, but goes on with an unfinished restore. */
  let { acceptLoss, isRestored } = options;
  const isMendable = (cause: unknown): cause is CorruptionError =>
    cause instanceof CorruptionError && isTable(cause.file) && !damaged.includes(cause.file);
  const halt = (cause: unknown): void => {
    // The old replica may find the same damage again before being closed.
    if (isAbandoning) return;
    if (isMendable(cause)) {
      if (host !== undefined) return restart(cause);
      isAbandoning = true;
      return void (early = cause);
    }
    const { text, exitCode } = describeHalt(cause);
    log.write("error", `halted: ${text}`, { exit: exitCode });
    if (cause instanceof Error && cause.stack) log.write("error", cause.stack);
    if (log.isFile) printError(`error: ${id} halted: ${text}`);
    // Exit at once. Why: the replica must send no acknowledgement after the error.
    Deno.exit(exitCode);
  };
  haltOnUncaught(halt);
  let exitCode = 0;
  const onLost = (text: string): void => {
    exitCode = EXIT.corrupt;
    log.write("error", text);
    // The log file may have been in the lost directory.
    if (log.isFile) printError(`error: ${text}`);
    print(`lost ${id} data=${dataDirectory}`);
  };
  let host: Host | undefined;
  let isAbandoning = false;
  let isEnding = false;
  /** Damage that a replica found while starting or being replaced. */
  let early: CorruptionError | undefined;
  /** Resolves when the replica is ready, even if a restart was needed first. */
  const ready = Promise.withResolvers<void>();

  /** Resolves when the last restart or replacement has ended. */
  let restarted: Promise<void> | undefined;
  /** Resolves when the last restart because of a damaged table has ended. */
  let mended: Promise<void> | undefined;

  /** Serves peers and clients over TCP. Stays open while `replace` starts another replica. */
  let wire: TcpTransport | undefined;
  const openWire = (given: TransportOptions): TcpTransport => {
    if (wire === undefined) return wire = TcpTransport.start(given);
    wire.serve(given);
    wire.held.onBegun(performance.now() + HOLD_MS);
    return wire;
  };

  /**
   * Starts the replica. If the replica finds a damaged table, starts the replica again to replace that table.
   */
  const start = async (): Promise<Host> => {
    for (;;) {
      const kept = store;
      store = undefined;
      try {
        const started = await Host.start({
          ...options,
          ...current,
          acceptLoss,
          isRestored,
          turns,
          openHttp: front.open,
          openWire,
          damaged,
          faults,
          halt,
          onLost,
        }, kept);
        acceptLoss = undefined;
        faults = [];
        if (early === undefined) {
          started.ready.then(ready.resolve);
          return host = started;
        }
        await started.abandon();
        wire = undefined;
        damaged.push(early.file);
        early = undefined;
        isAbandoning = false;
      } catch (cause) {
        if (!isMendable(cause)) throw cause;
        damaged.push(cause.file);
      }
    }
  };
  /** Restarts the replica without ending the process, to replace a damaged table. */
  const restart = ({ file, offset }: CorruptionError): void => {
    log.write("error", "a table is damaged: the replica restarts to replace it", { file, offset });
    damaged.push(file);
    const abandoned = host!;
    isRestored = abandoned.isRestoring;
    host = undefined;
    wire = undefined;
    isAbandoning = true;
    mended = abandoned.abandon().finally(() => isAbandoning = false).then(start).then(() => {}, halt);
  };
  const peersThat = (isMeant: (peer: PeerStatus) => boolean): readonly ReplicaId[] =>
    host?.status.peers.filter(isMeant).map(({ id }) => id) ?? [];
  const alivePeers = (): readonly ReplicaId[] => peersThat(({ alive }) => alive);
  /** Whether the answers of this replica and of all live `peers` count towards consistency levels. */
  const isWhole = (peers: readonly ReplicaId[]): boolean => {
    const status = host?.status;
    return status?.recovering === false &&
      status.peers.every(({ id, alive, recovering }) => !alive || !recovering || !peers.includes(id));
  };
  /**
   * The peers whose answers counted towards consistency levels when `hold` was first called. The list is
   * recorded then, and not when this replica restarts. Why: the peers may have restarted first, and may still
   * be recovering.
   */
  let counted: readonly ReplicaId[] | undefined;
  const hold = async ({ withinMs } = { withinMs: HOLD_MS }): Promise<void> => {
    counted ??= peersThat(({ alive, recovering }) => alive && !recovering);
    wire?.held.hold(performance.now() + HOLD_MS);
    await Promise.all([
      front.hold({ forMs: HOLD_MS, withinMs }),
      waitUntil(() => wire?.isBusy !== true, Math.min(withinMs, DRAIN_MS)),
    ]);
  };
  const release = (): void => {
    counted = undefined;
    front.release();
    wire?.held.release();
  };
  const replace: Replace = async (next, between) => {
    await ready.promise;
    await restarted;
    await mended;
    // A replica that has lost its directory refuses all requests until the process is restarted.
    if (isEnding || exitCode === EXIT.corrupt) return { met: Promise.resolve() };
    const known = current.config.members.map((member) => member.id);
    let before: readonly ReplicaId[] = [];
    let isRefused = false;
    restarted = (async () => {
      // Hold requests first. Why: requests in flight would fail when the links to the peers close.
      await hold();
      before = counted ?? [];
      // The replica may have found a damaged table meanwhile.
      await mended;
      const replaced = host!;
      isRestored = replaced.isRestoring;
      faults = continuedIn(next.config, replaced.status.faults ?? []);
      host = undefined;
      // The store is not kept open if `between` is given. Why: that callback may change the directory.
      store = await replaced.stop({ isReplaced: true, ...(between === undefined && { next }) });
      await between?.();
      damaged.length = 0;
      const former = current;
      current = next;
      try {
        await (await start()).ready;
      } catch (cause) {
        if (between !== undefined || !isOfConfig(cause)) throw cause;
        // Return to the previous configuration. Why: the same error would end every replica of the cluster.
        log.write("error", `cannot use the new configuration: ${describeHalt(cause).text}`);
        if (cause instanceof HttpAddressError) wire = undefined;
        current = former;
        isRefused = true;
        await (await start()).ready;
      }
    })().catch(halt);
    await restarted;
    const keyspaces = [...keyspacesOf(next.config).values()];
    // There is no need to wait for a new peer that is still receiving its keys.
    const isNeeded = (peer: ReplicaId): boolean =>
      before.includes(peer) ||
      !known.includes(peer) && !keyspaces.some((keyspace) => keyspace.gainsKeys(peer));
    const peers = next.config.members.map((member) => member.id)
      .filter((peer) => peer !== next.id && isNeeded(peer));
    // Requests are released only after waiting for the peers. Why: without its peers, this replica may lack
    // some or all of the data.
    const met = waitUntil(() => peers.every((peer) => alivePeers().includes(peer)), MEET_MS)
      .then(() => waitUntil(() => isWhole(before), HOLD_MS))
      .then(release);
    return { met, isRefused };
  };
  // The callback runs before the start. Why: the first HTTP request may already replace the replica.
  options.onReplaceable?.({
    replace,
    alivePeers,
    isCutFrom: (peer) =>
      (host?.status.faults ?? faults).some((fault) => fault.kind === "cut" && fault.peers.includes(peer)),
    hold,
    release,
    problemOf: (changed) => host?.problemOf(changed),
    configure: (changed) => host?.configure(changed),
    isFirst: () => host?.isFirst,
    leave: () => left.resolve("removed"),
  });
  // The first host has its own variable. Why: a restart may replace `host` before the replica is ready.
  const first = await start();
  const member = config.members.find((candidate) => candidate.id === id)!;
  const address = placeText({ host: member.host, port: first.port });
  const http = member.http && first.httpPort !== undefined
    ? placeText({ host: member.http.host, port: first.httpPort })
    : undefined;
  log.write("info", "listening", { id, address, http, data: dataDirectory, epoch: first.epoch });
  const isReady = await Promise.race([ready.promise.then(() => true), signal.then(() => false)]);
  if (isReady) {
    log.write("info", "ready", { id });
    print(`ready ${id} ${address} data=${dataDirectory} epoch=${first.epoch}`);
  }
  const name = await signal;
  log.write("info", "stopping", { signal: name });
  isEnding = true;
  await restarted;
  await mended;
  await front.close({ drainMs: DRAIN_MS });
  await host?.stop();
  log.write("info", "stopped", { id });
  return exitCode;
}

/** Waits until a condition holds, for at most `withinMs`. */
export async function waitUntil(holds: () => boolean, withinMs: number): Promise<void> {
  const endMs = performance.now() + withinMs;
  while (!holds() && performance.now() < endMs) {
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}

/**
 * The faults that carry over to a new configuration. A pause is dropped. Why: a paused replica cannot start.
 */
function continuedIn({ members }: ClusterConfig, faults: readonly ActiveFault[]): ActiveFault[] {
  return faults.flatMap((fault): ActiveFault[] => {
    if (fault.kind !== "cut") return fault.kind === "pause" ? [] : [fault];
    const peers = fault.peers.filter((peer) => members.some(({ id }) => id === peer));
    return peers.length === 0 ? [] : [{ ...fault, peers }];
  });
}

/** Whether a replica cannot start because of its configuration. */
function isOfConfig(cause: unknown): boolean {
  return cause instanceof DirectoryError || cause instanceof HttpAddressError ||
    cause instanceof TooFewFilesError;
}

function isTable(file: string): boolean {
  return tableNumbers([file]).length > 0;
}

/** Makes SIGHUP reopen the log file, for log rotation, instead of ending the process. */
export function reopenOnHangup(log: HostLog): void {
  // Windows is excluded. Why: on Windows, SIGHUP means that the console is closing, which ends the process.
  if (Deno.build.os !== "windows") Deno.addSignalListener("SIGHUP", () => log.reopen());
}

/** The message and exit code for the cause of a halt. */
export function describeHalt(cause: unknown): { text: string; exitCode: number } {
  const text = cause instanceof Error
    ? `${cause.name === "Error" ? "" : `${cause.name}: `}${cause.message}`
    : String(cause);
  // A failed read does not count as damage. Why: the disk may have failed only for a moment, so a service
  // manager should restart the replica.
  const isDamaged = cause instanceof CorruptionError ? !cause.isUnread : cause instanceof DirectoryLostError;
  return { text, exitCode: isDamaged ? EXIT.corrupt : EXIT.bug };
}

/** Resolves to the name of the first stop signal. A second signal calls `onSecond`. */
function firstSignal(onSecond: () => void): Promise<string> {
  const { promise, resolve } = Promise.withResolvers<string>();
  let count = 0;
  // Windows has no SIGTERM.
  const names: Deno.Signal[] = Deno.build.os === "windows" ? ["SIGINT", "SIGBREAK"] : ["SIGINT", "SIGTERM"];
  for (const name of names) {
    Deno.addSignalListener(name, () => {
      if (count++ > 0) onSecond();
      resolve(name);
    });
  }
  return promise;
}

function haltOnUncaught(halt: (cause: unknown) => void): void {
  globalThis.addEventListener("error", (event) => {
    event.preventDefault();
    halt(event.error);
  });
  globalThis.addEventListener("unhandledrejection", (event) => {
    event.preventDefault();
    halt(event.reason);
  });
}
