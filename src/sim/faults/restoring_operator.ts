/**
 * Simulates an operator who has restored several directories from copies, and then follows the advice in
 * `status`.
 * @module
 */
import { acceptLoss, type Remedy } from "../../protocol/remedy.ts";
import type { Status } from "../../protocol/status.ts";
import type { SimReplica } from "../world/sim_replica.ts";
import type { SimWorld } from "../world/sim_world.ts";
import { chooseCopies } from "./copy_choice.ts";

const POLL_MS = 500;

/** How long `status` must keep giving advice, with all members running, before the operator follows it. */
const PATIENCE_MS = 3000;

/**
 * How long a warning about contradicting logs must persist before it counts as advice. The Raft group may fix
 * the contradiction by itself, and the warning stays for a while after that.
 */
const CONTRADICTED_MS = 7000;

export class Operator {
  readonly #world: SimWorld;
  readonly #replicas: readonly SimReplica[];
  readonly #onRestoreAll: () => void;
  #advisedMs = 0;
  #actedMs = -Infinity;
  #contradictedMs = 0;

  constructor(world: SimWorld, replicas: readonly SimReplica[], onRestoreAll: () => void) {
    this.#world = world;
    this.#replicas = replicas;
    this.#onRestoreAll = onRestoreAll;
    this.#poll();
  }

  /** The last time at which the operator restarted a replica, or was about to. */
  get busyMs(): number {
    return this.#advisedMs > 0 ? this.#world.queue.nowMs : this.#actedMs;
  }

  #poll(): void {
    this.#world.queue.after(POLL_MS, () => this.#poll());
    const members = this.#replicas.filter(({ isMember }) => isMember);
    const statuses = members.flatMap(({ status }) => status ?? []);
    const remedies = statuses.flatMap(({ remedies = [] }) => remedies);
    const choices = chooseCopies(statuses);
    remedies.push(...choices);
    const contradictions = statuses.flatMap(adviceOnContradictions);
    this.#contradictedMs = contradictions.length > 0 ? this.#contradictedMs + POLL_MS : 0;
    const isContradicted = remedies.length === 0 && this.#contradictedMs >= CONTRADICTED_MS;
    if (isContradicted) remedies.push(...contradictions);
    const isStuck = statuses.some(({ directory }) => directory === "left out") ||
      remedies.some((remedy) => wordsFrom("--restore", remedy).length > 0);
    const loss = remedies.find((remedy) => wordsFrom("--accept-loss", remedy).length > 0);
    const isAdvised = statuses.length === members.length &&
      (isStuck || loss !== undefined || choices.length > 0);
    this.#advisedMs = isAdvised ? this.#advisedMs + POLL_MS : 0;
    if (this.#advisedMs < PATIENCE_MS) return;
    this.#advisedMs = this.#contradictedMs = 0;
    this.#actedMs = this.#world.queue.nowMs;
    this.#onRestoreAll();
    if (loss === undefined && !isStuck) {
      return rebuildReplica(members.find(({ id }) => choices[0]!.on!.includes(id))!);
    }
    if (loss === undefined) return members.forEach((replica) => replica.restart({ isRestored: true }));
    const replica = members.find(({ id }) => loss.on!.includes(id))!;
    // Pass `--accept-loss` for all keyspaces in a single restart, because a second restart would interrupt the
    // recovery that the first one has begun.
    const own = remedies.filter(({ on }) => on?.includes(replica.id));
    const keyspaces = own.flatMap((remedy) => wordsFrom("--accept-loss", remedy)[1] ?? []);
    if (isContradicted) this.#stopUntilLed(members.filter((each) => each !== replica), replica);
    replica.restart({ acceptLoss: [...new Set(keyspaces)] });
  }

  #stopUntilLed(others: readonly SimReplica[], leader: SimReplica): void {
    for (const other of others) other.crash("kill");
    const look = (): void => {
      this.#actedMs = this.#world.queue.nowMs;
      if (!leader.groups.some(({ role }) => role === "leader")) return this.#world.queue.after(POLL_MS, look);
      for (const other of others) if (other.isDown) other.start();
    };
    this.#world.queue.after(POLL_MS, look);
  }
}

function rebuildReplica(replica: SimReplica): void {
  replica.crash("wipe");
  replica.start();
}

/**
 * Turns each warning about contradicting logs into a remedy. `status` lists no remedy for this warning, because
 * the operator must choose which log to keep. The simulated operator keeps the log of the replica that warns.
 */
function adviceOnContradictions({ id, warnings = [] }: Status): Remedy[] {
  const found = warnings.filter(({ kind }) => kind === "log_contradicted");
  return found.map(({ name }) => acceptLoss(id, name.split(":")[1]!));
}

/** The words of a remedy's command line, from `flag` to the end; empty if the command lacks the flag. */
function wordsFrom(flag: string, { command }: Remedy): string[] {
  const words = command.split(" ");
  return words.includes(flag) ? words.slice(words.indexOf(flag)) : [];
}
