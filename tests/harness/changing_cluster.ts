/** A staged cluster whose replicas vote on changes and take them, as in production. @module */
import { assert, assertEquals } from "@std/assert";
import { type ClusterTable, membersOf, votersOf } from "../../src/config/agreed.ts";
import { afterStep, type Change } from "../../src/placement/changes.ts";
import type { Agreed, ConfigStatus } from "../../src/protocol/agreed.ts";
import type { Request } from "../../src/protocol/request.ts";
import type { Known } from "../../src/messages/configuration.ts";
import { type Carried, StagedCluster } from "./staged_cluster.ts";

/** A part of a move. */
type Phase = "copy" | "joint" | "hand over";

/** A cluster whose moves go on only when the test says so. A move with one member cannot be held. */
export class ChangingCluster {
  readonly cluster: StagedCluster;
  /** Decides whether a message is delivered. Other messages are lost. */
  isCarried: (message: Carried) => boolean = () => true;
  /** The steps with this number or a greater one do not end. */
  #heldNumber = Infinity;

  constructor(file: ClusterTable, joined?: Known) {
    this.cluster = new StagedCluster({ file, joined });
    this.cluster.isCarried = (carried) => {
      const report = "configuration" in carried.message ? carried.message.configuration : undefined;
      if (report && report.running >= this.#heldNumber) {
        Object.assign(report, { waits: report.waits ?? "held" });
      }
      return this.isCarried(carried);
    };
    this.cluster.tick(1000);
  }

  /** The newest configuration on any disk. */
  get known(): Known {
    return [...this.cluster.stages.values()].flatMap(({ stored }) => stored?.vote.chosen ?? [])
      .reduce((newest, each) => each.number > newest.number ? each : newest);
  }

  get agreed(): Agreed {
    return this.known.value;
  }

  get phase(): Phase | undefined {
    return phaseOf(this.agreed);
  }

  /** Asks a voter for a change, and holds its first step. Returns the problem, if any. */
  propose(change: Change & { readonly force?: true }, through?: string): string | undefined {
    const { number, value } = this.known;
    const stage = this.cluster.stage(through ?? votersOf(value).find((id) => this.cluster.isUp(id))!);
    this.#heldNumber = Math.min(this.#heldNumber, number + 1);
    const id = stage.request({ op: "configure", number, ...change } as Request);
    this.cluster.carry();
    this.until(() => stage.reply(id) !== undefined);
    const reply = stage.reply(id)!;
    this.#heldNumber = this.known.number;
    return reply.ok ? undefined : reply.failure.message;
  }

  /** Makes a change with these replicas down, and starts the other new members. Returns the problem, if any. */
  begin(
    content: ClusterTable,
    down: readonly string[] = [],
    gone: readonly string[] = [],
  ): string | undefined {
    const before = membersOf(this.agreed);
    for (const id of down) if (this.cluster.isUp(id)) this.cluster.crash(id);
    const problem = this.propose({ content, gone });
    if (problem !== undefined) return problem;
    for (const id of membersOf(this.agreed).filter((id) => !before.includes(id))) {
      this.cluster.add(id, { file: content, joined: this.known });
      if (!down.includes(id)) this.cluster.start(id);
    }
    this.cluster.tick(1000);
    return undefined;
  }

  /** Changes the configuration, and waits until no keys move. */
  change(content: ClusterTable): void {
    assertEquals(this.begin(content), undefined);
    this.end();
  }

  /** Lets the move go on until it is in this phase, and holds it there. */
  advance(phase: Phase | undefined): void {
    while (this.phase !== phase) {
      assert(this.phase !== undefined, `the move has ended before "${phase}"`);
      const { number } = this.known;
      this.#heldNumber = number + 1;
      this.until(() => this.known.number > number);
    }
    this.cluster.tick(1000);
  }

  /** Waits until no keys move. */
  end(): void {
    this.advance(undefined);
  }

  /** Lets the move go on by itself. */
  release(): void {
    this.#heldNumber = Infinity;
  }

  /** Lets time pass until a condition holds. */
  until(holds: () => boolean): void {
    for (let count = 0; count < 1000 && !holds(); count++) this.cluster.tick(50);
    if (holds()) return;
    const up = [...this.cluster.stages.keys()].filter((id) => this.cluster.isUp(id));
    const states = up.map((id) => this.status(id)).map((each) =>
      `${each.replica} ${each.running}: ${each.waits_for}`
    );
    throw new Error(`stuck in ${this.known.number} (${this.phase}); ${states.join("; ")}`);
  }

  /** What a replica says about the configuration. */
  status(id: string): ConfigStatus {
    const stage = this.cluster.stage(id);
    const reply = stage.reply(stage.request({ op: "config" }));
    assert(reply?.ok && reply.value.kind === "config", JSON.stringify(reply));
    return reply.value.config;
  }

  /** The outcome of a request to a replica. */
  ask(through: string, request: Request): string {
    const stage = this.cluster.stage(through);
    const id = stage.request(request);
    this.cluster.carry();
    for (let count = 0; count < 60 && stage.outcome(id) === "waiting"; count++) this.cluster.tick(50);
    return stage.outcome(id);
  }
}

/** The configuration in the last step of a move. */
export function handingOver(value: Agreed): Agreed {
  return value.step === "copy" ? handingOver(afterStep({ number: 1, value })) : value;
}

/** The configuration after a move. */
export function settled(value: Agreed): Agreed {
  return value.step === undefined ? value : settled(afterStep({ number: 1, value }));
}

function phaseOf({ step, joint }: Agreed): Phase | undefined {
  return joint ? "joint" : step;
}
