/** The final reads of `workload --servers --converge`, for `check --model convergent`. @module */
import { pauseFor } from "../text/stop_signal.ts";
import { BACK_OFF_MS } from "./clients.ts";
import { CLIENT_AFTER, type Comparison } from "./ends.ts";
import type { HistoryWriter } from "./history_writer.ts";
import type { HttpClients } from "./http_clients.ts";
import type { Completion } from "./http_store.ts";

/** The number of keys that are read at the same time. */
const LANES = 3;

/** During the wait for convergence, the keys that still differ are read up to this many times. */
const EARLY_ROUNDS = 10;

/** Maximum number of attempts for one final get. */
const ATTEMPTS = 3;

interface FinalReads {
  readonly clients: HttpClients;
  readonly servers: readonly URL[];
  readonly history: HistoryWriter;
  readonly convergeMs: number;
  readonly leave: AbortSignal;
}

interface Round {
  /** The keys for which all servers returned the same value. */
  readonly agreed: Set<string>;
  /** A server that did not answer, which ended the round. */
  silent?: URL;
}

/**
 * Waits until `convergeMs` after the last put, then reads each written key through each server. Keys are also
 * read during the wait, because a store may repair its copies only on a read. An early agreement does not end
 * the wait: a delayed message can still undo it.
 */
export async function compareServers(
  reads: FinalReads,
): Promise<{ readonly comparison: Comparison; readonly inconclusive?: string }> {
  const { clients, history, convergeMs, leave } = reads;
  const keys = clients.writtenKeys;
  const dueMs = clients.lastPutMs + convergeMs;
  const isEarly = (): boolean => history.nowMs() <= dueMs && !leave.aborted;
  let differing = keys;
  while (isEarly()) {
    const { agreed } = await readRound(reads, differing, isEarly);
    differing = differing.filter((key) => !agreed.has(key));
    await pauseFor(Math.min(convergeMs / EARLY_ROUNDS, dueMs + 1 - history.nowMs()), leave);
  }
  const { agreed, silent } = await readRound(reads, keys, () => !leave.aborted);
  if (leave.aborted) return { comparison: "skipped" };
  if (silent === undefined) return { comparison: agreed.size === keys.length ? "equal" : "different" };
  return { comparison: "skipped", inconclusive: `${silent.host} did not answer the final gets` };
}

async function readRound(reads: FinalReads, keys: readonly string[], goesOn: () => boolean): Promise<Round> {
  const { servers } = reads;
  const round: Round = { agreed: new Set() };
  const pending = [...keys];
  const readLane = async (lane: number): Promise<void> => {
    const firstClient = CLIENT_AFTER + lane * servers.length;
    while (pending.length > 0 && round.silent === undefined && goesOn()) {
      const key = pending.shift()!;
      const answers = await Promise.all(
        servers.map((server, index) => read(reads, server, { client: firstClient + index, key }, goesOn)),
      );
      const failed = servers.find((_, index) => answers[index]!.outcome !== "ok");
      if (failed !== undefined) round.silent = failed;
      else if (answers.every(({ value }) => value === answers[0]!.value)) round.agreed.add(key);
    }
  };
  await Promise.all(Array.from({ length: LANES }, (_, lane) => readLane(lane)));
  return round;
}

async function read(
  { clients, leave }: FinalReads,
  server: URL,
  request: { readonly client: number; readonly key: string },
  goesOn: () => boolean,
): Promise<Completion> {
  for (let attempt = 1;; attempt++) {
    const completion = await clients.ask(server, request);
    if (completion.outcome === "ok" || attempt === ATTEMPTS) return completion;
    await pauseFor(BACK_OFF_MS, leave);
    if (!goesOn()) return completion;
  }
}
