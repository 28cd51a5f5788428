/**
 * Follows the manual's advice for a replica that is out of disk space or memory, and checks that the advice
 * works. All keys are deleted, while disks and memory keep their size. Puts must then succeed again, and each
 * replica must be able to restart.
 * @module
 */
import type { Operation } from "../../checker/history/history.ts";
import type { Step } from "../scenario/scenario.ts";
import type { SimReplica } from "../world/sim_replica.ts";
import type { SimWorld } from "../world/sim_world.ts";
import type { KeyRequest } from "./record.ts";
import type { Workload } from "./workload.ts";

/** The parts of a run that a cleanup needs. */
export interface CleanupOptions {
  readonly world: SimWorld;
  readonly workload: Workload;
  readonly replicas: readonly SimReplica[];
}

/** The client number of the cleanup, which no step uses. */
const CLIENT = 999;

/** How long a request is retried, and how long a replica may take to restart. */
const PATIENCE_MS = 20_000;
const AGAIN_MS = 500;

/** Deletes the keys of `steps`, and reports the first thing that fails afterwards. */
export async function cleanUp(run: CleanupOptions, steps: readonly Step[]): Promise<void> {
  const problem = await deleteAll(run, steps) ?? await putAgain(run, steps) ?? await restartEach(run);
  if (problem !== undefined) run.world.violate("room", problem);
}

async function deleteAll(run: CleanupOptions, steps: readonly Step[]): Promise<string | undefined> {
  const byKey = new Map(steps.map((step) => [`${step.keyspace} ${step.key}`, step]));
  for (const { keyspace, key, level } of byKey.values()) {
    const { outcome, code } = await insist(run, { op: "delete", keyspace, key, level });
    if (outcome !== "ok") return `a delete of key ${key} in keyspace ${keyspace} keeps failing with ${code}`;
  }
  return undefined;
}

async function putAgain(run: CleanupOptions, steps: readonly Step[]): Promise<string | undefined> {
  const byKeyspace = new Map(steps.map((step) => [step.keyspace, step]));
  for (const { keyspace, key, level } of byKeyspace.values()) {
    const { outcome, code } = await insist(run, { op: "put", keyspace, key, level, value: "" });
    if (outcome !== "ok") {
      return `all keys are deleted, but puts in keyspace ${keyspace} keep failing with ${code}`;
    }
  }
  return undefined;
}

async function restartEach({ world, replicas }: CleanupOptions): Promise<string | undefined> {
  for (const replica of replicas.filter(({ isMember }) => isMember)) {
    replica.restart({});
    const endMs = world.queue.nowMs + PATIENCE_MS;
    while (!replica.isReady && world.queue.nowMs < endMs) await world.runUntil(world.queue.nowMs + AGAIN_MS);
    if (!replica.isReady) return `all keys are deleted, but ${replica.id} does not start again`;
  }
  return undefined;
}

/** Repeats a request until it succeeds or `PATIENCE_MS` has passed. Returns the last attempt. */
async function insist({ world, workload }: CleanupOptions, request: KeyRequest): Promise<Operation> {
  const endMs = world.queue.nowMs + PATIENCE_MS;
  while (true) {
    // Give each attempt of a put a new value, because the checkers tell puts apart by their values.
    const attempt = request.op === "put" ? { ...request, value: `again at ${world.queue.nowMs}` } : request;
    const ended: Operation[] = [];
    workload.ask(CLIENT, attempt, (operation) => ended.push(operation));
    while (ended.length === 0) await world.runNext(Infinity);
    if (ended[0]!.outcome === "ok" || world.queue.nowMs >= endMs) return ended[0]!;
    await world.runUntil(world.queue.nowMs + AGAIN_MS);
  }
}
