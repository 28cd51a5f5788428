/**
 * Decides the data format of this replica, which says what it may write. Only two things raise the format of a
 * cluster: `upgrade finish`, and its founding by this release alone. A replica then takes the highest format that it
 * sees in its cluster, so that neither a forced change nor an old copy of a directory can lower it.
 *
 * The first configuration of a cluster is not voted on: each replica derives it from its own file. So a replica
 * begins with `BASE_FORMAT`, and says in its heartbeats that it is *fresh*: its directory has been in no cluster
 * before this start. Once all members have said so, none of them has data to take back to the previous release. That
 * release says `fresh` too, but only with a format below `BASE_FORMAT`, and so does not count.
 * @module
 */
import { mark } from "../../base/mark.ts";
import { BASE_FORMAT, FORMAT } from "../../protocol/format.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Message } from "../../messages/envelope.ts";
import type { ConfigurationReport } from "../../messages/heartbeat.ts";
import type { Core } from "../core/core.ts";
import type { Effect } from "../core/event.ts";
import type { Reports } from "./reports.ts";
import { formatOf } from "./stored.ts";
import type { Voter } from "./voter.ts";

/** Stands for the format of a peer that has named none. It is below every format that this release runs. */
const UNNAMED_FORMAT = 0;

export class DataFormat {
  readonly #core: Pick<Core, "config" | "peers">;
  readonly #voter: Voter;
  readonly #reports: Reports;
  /** The format that each peer has reported on its present link. */
  readonly #stored = new Map<ReplicaId, number>();
  #isFresh: boolean;

  constructor(
    core: Pick<Core, "config" | "peers">,
    parts: { readonly voter: Voter; readonly reports: Reports },
    { isFresh = false }: { readonly isFresh?: boolean },
  ) {
    this.#core = core;
    this.#voter = parts.voter;
    this.#reports = parts.reports;
    this.#isFresh = isFresh;
  }

  get report(): Pick<ConfigurationReport, "format" | "fresh"> {
    const { format } = this.#core.config;
    return this.#isFresh && format < FORMAT ? { format, fresh: true } : { format };
  }

  /** Whether a higher format is on its way to the disk. */
  get isRising(): boolean {
    return formatOf(this.#voter.latest) > this.#core.config.format;
  }

  /** Whether the format may rise without a further step of an operator. */
  get mayRise(): boolean {
    return this.#isFresh || this.isRising;
  }

  /** Whether a live peer has reported a lower format than this replica's, and so would refuse its commands. */
  get isAhead(): boolean {
    const { config, peers } = this.#core;
    return this.#stored.entries().some(([id, format]) => format < config.format && peers.isAlive(id));
  }

  /** Requires: `Reports` has noted the heartbeat, and its sender is a member. */
  onHeartbeat(from: ReplicaId, report: ConfigurationReport): void {
    const { format = UNNAMED_FORMAT, identity } = report;
    this.#stored.set(from, format);
    // Compare the identities strictly. A member without one may have founded a cluster of its own before it was added.
    const isOwnCluster = identity === this.#voter.chosen.value.identity;
    if (isOwnCluster && format <= FORMAT) this.#raise(format);
    // Stay unfresh even if that member is wiped later, because this directory then continues its cluster.
    if (!isFreshFounder(report)) this.#isFresh = false;
    this.foundIfAllFresh();
  }

  foundIfAllFresh(): void {
    if (this.#voter.chosen.number > 0) this.#isFresh = false;
    if (!this.#isFresh) return;
    if (this.#core.peers.ids().every((id) => isFreshFounder(this.#reports.of(id)))) this.#raise(FORMAT);
  }

  /** Begins to use the format that is on disk. */
  onKept(): void {
    const format = formatOf(this.#voter.durable.stored);
    const { config } = this.#core;
    if (format > config.format && format <= FORMAT) Object.assign(config, { format });
  }

  /** Forgets the format of a peer, because the new link may lead to another release or directory. */
  onLinkUp(peer: ReplicaId): void {
    this.#stored.delete(peer);
  }

  /**
   * Drops the messages that may have commands of a format that their receiver has not stored. Otherwise an earlier
   * release could find such a command in the receiver's Raft log.
   */
  sendable(effects: readonly Effect[]): readonly Effect[] {
    if (!effects.some(this.#isTooEarly)) return effects;
    mark("configuration: commands withheld from a peer with an older format");
    return effects.flatMap((effect): Effect[] => {
      if (effect.kind !== "send") return [effect];
      const { envelope } = effect;
      const to = envelope.to.filter((id) => !this.#withholds(id, envelope.message));
      return to.length === 0 ? [] : [{ kind: "send", envelope: { ...envelope, to } }];
    });
  }

  readonly #isTooEarly = (effect: Effect): boolean =>
    effect.kind === "send" && effect.envelope.to.some((id) => this.#withholds(id, effect.envelope.message));

  #withholds(peer: ReplicaId, message: Message): boolean {
    const isLog = message.type === "group" && ["append", "snapshot"].includes(message.body.kind);
    if (!isLog && message.type !== "forward") return false;
    const { config, peers } = this.#core;
    if ((this.#stored.get(peer) ?? UNNAMED_FORMAT) >= config.format) return false;
    if (isLog) return true;
    // A release that knows the format refuses a forwarded request by itself until it has stored that format.
    return config.format > BASE_FORMAT && peers.older().includes(peer);
  }

  #raise(format: number): void {
    if (format <= formatOf(this.#voter.latest)) return;
    mark("configuration: the format raised without a vote");
    this.#voter.change({ format });
  }
}

/** Whether the sender is fresh, and runs this release. */
function isFreshFounder(report: ConfigurationReport | undefined): boolean {
  return report?.fresh === true && report.format === BASE_FORMAT;
}
