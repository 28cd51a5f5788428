/** One replica that votes and takes changes. The test plays its peers, and so needs no time to pass. @module */
import { assert } from "@std/assert";
import type { ClusterTable } from "../../src/config/agreed.ts";
import { FORMAT } from "../../src/protocol/format.ts";
import type { ConfigurationReport, Heartbeat } from "../../src/messages/heartbeat.ts";
import type { Known } from "../../src/messages/configuration.ts";
import type { Agreed, ConfigStatus } from "../../src/protocol/agreed.ts";
import { ReplicaStage, STAGE_WALL_MS, type StageOptions } from "./replica_stage.ts";

export const STRONG = { mode: "strong" };

/** What peers say to a directory that replaces a lost one, is an old copy, or was superseded. */
export const LOST = { known_epochs: ["e0", "e1"] };
export const WENT_BACK = { known_start: { epoch: "e1", number: 9, token: 1, ceiling: 0 } };
export const SUPERSEDED = {
  known_epochs: ["e1", "f1"],
  known_start: { ...WENT_BACK.known_start, epoch: "f1" },
};

export function table(ids = "r1 r2 r3", main = {}, others = {}): ClusterTable {
  const replica = ids.split(" ").map((id) => ({ id, address: `stage:${id.slice(1)}` }));
  return { cluster: "stage", default_keyspace: "main", replica, keyspace: { main, ...others } };
}

/** A configuration after the first change. */
export function known(number: number, content = table(), more: Partial<Agreed> = {}): Known {
  return { number, value: { content, format: FORMAT, identity: "ours", ...more } };
}

export class MemberStage extends ReplicaStage {
  /** A new directory that has heard nobody. */
  constructor(file = table(), options: StageOptions = {}) {
    super({ file, ...options });
    this.tick();
  }

  static founder(file = table(), options: StageOptions = {}): MemberStage {
    const stage = new MemberStage(file, options);
    stage.hear(stage.peers().join(" ")).tick();
    // It has begun to ask for its earlier votes, in two rounds, and would propose nothing meanwhile.
    for (let count = 0; count < 2; count++) {
      for (const { to, message: { round, chosen } } of stage.takeSent("vote")) {
        stage.deliver(to, { type: "voted", round, answer: { chosen, isGranted: true } });
      }
    }
    return stage;
  }

  get chosen(): Known {
    return this.stored!.vote.chosen;
  }

  get state(): string | undefined {
    return this.status().directory;
  }

  get shown(): ConfigStatus {
    const reply = this.reply(this.request({ op: "config" }));
    assert(reply?.ok && reply.value.kind === "config");
    return reply.value.config;
  }

  /** Delivers a heartbeat of each peer. By default it knows this directory, and has the same configuration. */
  hear(peers: string, fields: Partial<Heartbeat> = {}, report: Partial<ConfigurationReport> = {}): this {
    const { number, value: { identity } } = this.chosen;
    for (const peer of peers.split(" ").filter(Boolean)) {
      this.linkUp(peer);
      this.deliver(peer, {
        type: "heartbeat_ack",
        epoch: `e${peer.slice(1)}`,
        known_epochs: [this.epoch],
        wall_ms: STAGE_WALL_MS + this.nowMs,
        recovering: false,
        configuration: { number, running: number, identity, format: FORMAT, ...report },
        ...fields,
      });
    }
    return this.after(0);
  }

  /** The replica's answer to a heartbeat of r2. */
  heartbeat(fields: Partial<Heartbeat> = {}): Heartbeat {
    return this.hear("r2", { ...fields, type: "heartbeat" }).takeSent("heartbeat_ack").at(-1)!.message;
  }

  learn(chosen: Known, from = "r2"): this {
    this.deliver(from, { type: "vote", round: 1, chosen });
    return this.after(0);
  }

  /** Whether the replica promises a ballot to a peer with this configuration. */
  votes(from = "r2", chosen = this.chosen): boolean {
    const question = {
      kind: "prepare",
      number: chosen.number + 1,
      ballot: { round: 5000, by: "x" },
    } as const;
    this.deliver(from, { type: "vote", round: 9, chosen, question });
    return this.takeSent("voted").some(({ message }) => message.answer.isGranted);
  }

  /** Answers each request for keys with an empty page. */
  fill(): this {
    for (const { to, message: { round } } of this.takeSent("fill")) {
      this.deliver(to, { type: "filled", round, entries: [], more: false });
    }
    return this.after(0);
  }

  /** Stores a value under the key 7. */
  withKey(): this {
    this.plant(7, [{ stamp: 1, origin: "r2.e2", value: "a" }]);
    return this;
  }

  after(passMs: number): this {
    this.tick(passMs);
    return this;
  }

  restarted(): this {
    this.restart();
    return this.after(0);
  }

  /** Lets a full or slow disk work again. */
  mended(): this {
    Object.assign(this.disk, { roomBytes: Infinity, isHeld: false }).sync();
    return this;
  }
}
