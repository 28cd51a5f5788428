/**
 * Checks that the configurations that replicas use form a single chain, each derived from its predecessor, and
 * that keys change their replicas only through a move.
 * @module
 */
import { configOf, isSameContent, membersOf, votersOf } from "../config/agreed.ts";
import type { VoterState } from "../consensus/register.ts";
import type { ClusterConfig } from "../config/cluster.ts";
import type { ReplicaId } from "../membership/replica_id.ts";
import { keyspacesOf } from "../placement/keyspace.ts";
import type { Known } from "../messages/configuration.ts";
import { digestOf } from "../config/digest.ts";
import type { Agreed } from "../protocol/agreed.ts";

export class ConfigurationWatch {
  readonly #chosen = new Map<number, Agreed>();
  /**
   * For each replica, the last data directory with which it was allowed to vote on the configuration, and the number
   * of the configuration that this directory had stored. Directories are numbered as in `SimReplicaOptions.onVote`.
   */
  readonly #voted = new Map<ReplicaId, { readonly directory: number; readonly number: number }>();
  /** By replica: its present directory, and the newest configuration that this directory has ever stored. */
  readonly #stored = new Map<ReplicaId, { readonly directory: number; readonly number: number }>();
  /**
   * The configuration numbers that may be chosen a second time, because the directories that knew them were
   * restored from older copies.
   */
  #forgotten = new Set<number>();
  readonly #abstaining = new Set<ReplicaId>();
  readonly #onWrong: (sentence: string) => void;
  #newest: Known;
  #config: ClusterConfig;

  constructor(first: ClusterConfig, onWrong: (sentence: string) => void) {
    this.#newest = { number: 0, value: { content: first.content } };
    this.#chosen.set(0, this.#newest.value);
    this.#config = first;
    this.#onWrong = onWrong;
  }

  get newest(): Known {
    return this.#newest;
  }

  /** The newest configuration, as a replica without local edits runs it. */
  get config(): ClusterConfig {
    return this.#config;
  }

  /**
   * Whether the replica abstains from votes on the configuration, according to the state that it last wrote. A
   * replica abstains if it may have forgotten its earlier votes, for example with a lost disk.
   */
  abstains(id: ReplicaId): boolean {
    return this.#abstaining.has(id);
  }

  /** Makes `known` the newest configuration, without checking how it relates to the earlier ones. */
  skipTo(known: Known): void {
    this.#chosen.set(known.number, known.value);
    this.#newest = known;
    this.#config = validConfig(known.value);
  }

  /** Called when several directories are put back from copies. */
  onForked(): void {
    this.#forgotten = new Set(this.#chosen.keys());
  }

  /**
   * Falls back to the newest configuration that one of `holders` still stores, if all of them lack the last forced
   * change. A forced change is one that was made without a majority. So it is lost if the few replicas that have it
   * lose their directories before the others learn of it.
   */
  dropLostBranch(holders: readonly ReplicaId[] = membersOf(this.#newest.value)): void {
    const { value } = this.#newest;
    const number = Math.max(...holders.map((id) => this.#stored.get(id)?.number ?? 0));
    if (number < (value.forced?.number ?? 0)) this.skipTo({ number, value: this.#chosen.get(number)! });
  }

  /**
   * Falls back to configuration `number`, the newest that a replica runs, if the later configurations were lost
   * when directories were restored from copies.
   */
  dropForgotten(number: number): void {
    const isLost = number < this.#newest.number && this.#forgotten.has(this.#newest.number);
    if (isLost) this.skipTo({ number, value: this.#chosen.get(number)! });
  }

  /**
   * Called when a replica writes its voting state, which includes the last configuration that it knows to be agreed
   * (`chosen`). Returns true if that configuration was unknown so far, and is now the newest.
   */
  onVote(id: ReplicaId, { chosen, abstains, promised }: VoterState<Agreed>, directory: number): boolean {
    if (abstains) this.#abstaining.add(id);
    else this.#abstaining.delete(id);
    const last = this.#voted.get(id) ?? { directory, number: 0 };
    const isForgotten = directory > last.directory && chosen.number > 0 && chosen.number <= last.number;
    const hasVote = !abstains && promised === undefined && votersOf(chosen.value).includes(id);
    if (isForgotten && hasVote && !this.#isSkipped(chosen.number, last.number)) {
      this.#onWrong(
        `${id} has a vote on change ${chosen.number + 1}, as if it remembered its lost directory`,
      );
    }
    if (!abstains && directory > 0 && chosen.number > 0 && !isForgotten) {
      this.#voted.set(id, { directory, number: chosen.number });
    }
    const stored = this.#stored.get(id);
    if (stored?.directory !== directory || stored.number < chosen.number) {
      this.#stored.set(id, { directory, number: chosen.number });
    }
    return this.#onChosen(id, chosen);
  }

  /**
   * Whether configuration `number` is not an ancestor of configuration `last`. A change that is forced without a
   * majority may be based on an older configuration, and then skips the numbers in between.
   */
  #isSkipped(number: number, last: number): boolean {
    const forced = this.#chosen.get(last)?.forced;
    if (forced === undefined || number >= forced.number) return false;
    return number > forced.after || this.#isSkipped(number, forced.after);
  }

  #onChosen(id: ReplicaId, chosen: Known): boolean {
    const { number, value } = chosen;
    // Do not compare configuration 0: until the first change, each new directory takes it from its own cluster
    // file, and the files may differ.
    if (number === 0) return false;
    const known = this.#chosen.get(number);
    if (known !== undefined && isSameContent(known, value)) return false;
    if (known !== undefined && !this.#forgotten.delete(number)) {
      this.#onWrong(`${id} has another configuration ${number} than an earlier replica`);
      return false;
    }
    const before = this.#chosen.get(value.forced?.number === number ? value.forced.after : number - 1);
    const problem = before === undefined ? "follows no known one" : descentProblem(before, value);
    if (problem !== undefined) this.#onWrong(`configuration ${number} of ${id} ${problem}`);
    this.#chosen.set(number, value);
    if (number < this.#newest.number) return false;
    this.#newest = chosen;
    this.#config = validConfig(value);
    return true;
  }

  /** Checks that a configuration that a replica has used matches the chosen configuration with the same number. */
  onUsed(id: ReplicaId, config: ClusterConfig): void {
    const number = config.agreement!.number;
    const chosen = this.#chosen.get(number);
    if (chosen !== undefined && isSameContent(digestOf(config), digestOf(validConfig(chosen)))) return;
    this.#onWrong(`${id} uses other members or another placement than configuration ${number} has`);
  }
}

function descentProblem(before: Agreed, after: Agreed): string | undefined {
  if (before.identity !== undefined && before.identity !== after.identity) {
    return "belongs to another cluster";
  }
  const [olds, news] = [before, after].map((agreed) => keyspacesOf(validConfig(agreed)));
  const moved = [...news!.values()].find(({ name, countingName }) =>
    (olds!.get(name)?.countingName ?? countingName) !== countingName
  );
  const followsJointStep = before.joint && after.step === "hand over";
  if (moved === undefined || followsJointStep) return undefined;
  return `gives the keys of ${moved.name} to other replicas without a joint step`;
}

function validConfig(agreed: Agreed): ClusterConfig {
  const config = configOf(agreed);
  if (!config.ok) {
    throw new TypeError(`an agreed configuration is invalid: ${JSON.stringify(config.failure)}`);
  }
  return config.value;
}
