/** Decides when the `Surplus` of each configuration may be deleted, and carries the evidence from one to the next. @module */
import type { ClusterConfig } from "../../config/cluster.ts";
import type { GroupName } from "../../messages/heartbeat.ts";
import { purgedIn } from "../../placement/key_kinds.ts";
import type { Log } from "../../ports.ts";
import type { Core } from "../core/core.ts";
import type { Leaves } from "../merkle/leaves.ts";
import type { Offers } from "../repair/offers.ts";
import type { Taking } from "./adoption.ts";
import { Surplus } from "./surplus.ts";

interface DisposalOptions {
  readonly core: Core;
  readonly leaves: Leaves;
  readonly log: Log;
  /** Whether a newer configuration is known, which may need these keys again. */
  readonly isBehind: () => boolean;
  /** Whether the group of a strong keyspace needs the local copy no more. */
  readonly isReleased: (keyspace: string) => boolean;
  /** The group of the local member, if there is one. */
  readonly groupOf: (keyspace: string) => GroupName | undefined;
  /** Whether a replica of the keyspace reports that this group goes on without its former replicas. */
  readonly hasSuccessor: (keyspace: string, group: GroupName) => boolean;
  /** Ends and starts members, so that those of `kept` run. */
  readonly onKeptChanged: () => void;
  readonly newOffers: () => Offers;
}

export class Disposal {
  readonly #options: DisposalOptions;
  #surplus!: Surplus;
  /** Whether all surplus is confirmed, or will be when the present move has ended. */
  #isConfirmed = false;
  readonly #missedPurge: Surplus | undefined;
  /** The members that have ended, and whose copies are still whole, because a recovering directory deletes nothing. */
  readonly #ended = new Map<string, GroupName | undefined>();

  constructor(options: DisposalOptions) {
    const { core, leaves, log } = this.#options = options;
    this.configure();
    const dropped = purgedIn(core.store, core.config);
    const purging = Object.keys(dropped);
    if (purging.length === 0) return;
    logGivenUp(log, purging, core.config);
    const config = { ...core.config, moved: [], dropped, purging };
    this.#missedPurge = new Surplus({ core, config, leaves, isLate: true });
  }

  /** The strong keyspaces that have moved away, and whose members must run. */
  get kept(): readonly string[] {
    return this.#surplus.kept.filter((keyspace) => !this.#ended.has(keyspace));
  }

  /** See `Surplus.remaining`. */
  get remaining(): readonly string[] {
    return this.#surplus.remaining;
  }

  /** See `Surplus.unpurged`. */
  unpurged(): string | undefined {
    return this.#surplus.unpurged();
  }

  /** Goes on deleting the keyspaces that were purged while the directory was away. Returns whether they are gone. */
  purgeMissed(): boolean {
    if (this.#missedPurge?.unpurged() === undefined) return true;
    this.#missedPurge.tick();
    return false;
  }

  /** Called just before the configuration changes, while the placement is still the old one. */
  close({ hasMissedNothing }: Taking): void {
    const isClear = this.#surplus.close();
    const isMoving = this.#options.core.config.formerMembers !== undefined;
    this.#isConfirmed = hasMissedNothing && (isMoving ? this.#isConfirmed : isClear);
  }

  configure(): void {
    const { core, leaves, newOffers } = this.#options;
    const offers = this.#isConfirmed ? undefined : newOffers();
    this.#surplus = new Surplus({ core, config: core.config, leaves, offers });
    this.#ended.clear();
  }

  tick(): void {
    const { core, isBehind } = this.#options;
    if (isBehind()) return;
    this.#reviewMembers();
    if (core.isRecovering()) return;
    for (const keyspace of this.#ended.keys()) this.#surplus.release(keyspace);
    this.#ended.clear();
    this.#surplus.tick();
  }

  #reviewMembers(): void {
    const { isReleased, groupOf, hasSuccessor, onKeptChanged } = this.#options;
    // The new replicas may have lost their copies since, so that this one is the last.
    for (const [keyspace, group] of this.#ended) {
      if (group === undefined || hasSuccessor(keyspace, group)) continue;
      this.#ended.delete(keyspace);
      onKeptChanged();
    }
    // A member ends even while the directory lacks keys. It would find no leader, and ask for a restore.
    for (const keyspace of this.kept.filter(isReleased)) {
      this.#ended.set(keyspace, groupOf(keyspace));
      onKeptChanged();
    }
  }
}

/** Tells the keyspaces that were purged from those that only had other settings, and so lose nothing. */
function logGivenUp(log: Log, names: readonly string[], { agreement }: ClusterConfig): void {
  const purged = names.filter((name) => Object.hasOwn(agreement?.purged ?? {}, name));
  const empty = names.filter((name) => !purged.includes(name));
  if (purged.length > 0) {
    log.write("warn", "deletes keyspaces that were purged meanwhile", { keyspaces: purged.join(" ") });
  }
  if (empty.length > 0) {
    log.write("warn", "takes the cluster's settings for keyspaces that are empty here", {
      keyspaces: empty.join(" "),
    });
  }
}
