/**
 * The floors and the tombstone collection of r1, without the rest of a replica. In a cluster their guards cover for
 * each other; here a test sets each input, and can check one guard at a time.
 * @module
 */
import type { ByteString } from "../../../src/base/bytes.ts";
import type { FloorReport, Heartbeat } from "../../../src/messages/heartbeat.ts";
import { type Keyspace, keyspacesOf } from "../../../src/placement/keyspace.ts";
import { FILLED_KEY } from "../../../src/placement/store_keys.ts";
import type { StoreWrite } from "../../../src/ports.ts";
import { Floors } from "../../../src/replica/feed/floors.ts";
import { KeptFloors } from "../../../src/replica/feed/kept_floors.ts";
import {
  type CollectedSpace,
  collectedSpacesOf,
  layoutNameOf,
} from "../../../src/replica/tombstones/collected_space.ts";
import { Collecting } from "../../../src/replica/tombstones/collecting.ts";
import { configOf, STAGE_WALL_MS, type StageOptions } from "../../harness/replica_stage.ts";

export class FloorParts {
  kept!: KeptFloors;
  floors!: Floors;
  collecting!: Collecting;
  isRecovering = false;
  hasForeignKeys = false;
  readonly config = { ...configOf({ memberCount: 3 }) };
  readonly clock = {
    last: 0,
    observe: (stamp: number): number => this.clock.last = Math.max(this.clock.last, stamp),
  };
  /** The position in each feed is 100. By writer: the stamp at which its first gap begins. */
  readonly gaps: Record<string, number> = {};
  readonly #now = { monotonicMs: 0, wallMs: STAGE_WALL_MS };
  readonly #disk = new Map<ByteString, Uint8Array>();
  readonly #unsynced: [readonly StoreWrite[], (result: { kind: string }) => void][] = [];
  readonly #keyspaces = new Map<string, Keyspace>();
  readonly #spaces: CollectedSpace[] = [];
  readonly #peerIds: string[] = [];

  /** Each keyspace has a tombstone with the stamp 1. */
  constructor({ isNew, ...options }: StageOptions & { readonly isNew?: true } = {}) {
    if (!isNew) this.#disk.set(FILLED_KEY, new Uint8Array(1));
    this.#place(options);
    this.restart();
  }

  get main(): Keyspace {
    return this.#keyspaces.get("main")!;
  }

  restart(): this {
    this.#unsynced.length = 0;
    this.clock.last = 0;
    const apply = (writes: StoreWrite[], done: () => void): number => this.#unsynced.push([writes, done]);
    const options = {
      queue: { now: this.#now, apply } as never,
      store: this.#disk as never,
      clock: this.clock as never,
      positions: { lowest: 100, gapsUntil: 0, reach: (id: string) => this.gaps[id] ?? 100 } as never,
      leaves: { tombstonesAddedCount: 0 },
      counters: undefined as never,
      warnings: undefined as never,
      config: this.config,
      keyspaces: this.#keyspaces,
      spaces: this.#spaces,
      peerIds: this.#peerIds,
      selfId: "r1",
      epoch: "e1",
      isRestored: false,
      layout: () => layoutNameOf(this.config),
      withTombstones: () => this.#spaces,
      isAlive: () => true,
      isFull: () => false,
      isRecovering: () => this.isRecovering,
      onObserved: () => {},
    };
    this.kept = new KeptFloors(options);
    this.floors = new Floors({ ...options, kept: this.kept });
    this.collecting = new Collecting({ ...options, kept: this.kept, floors: this.floors });
    for (const part of [this.kept, this.floors, this.collecting]) part.recover();
    return this;
  }

  configure(options: StageOptions): this {
    this.#place(options);
    for (const part of [this.kept, this.floors, this.collecting]) part.configure();
    return this;
  }

  /** Delivers a heartbeat of each peer. By default it knows this directory, and has the present view. */
  hear(peers: string, report: Partial<FloorReport> = {}, fields: Partial<Heartbeat> = {}): this {
    for (const peer of peers.split(" ")) {
      this.collecting.onHeartbeat(peer, {
        type: "heartbeat",
        epoch: `e${peer.slice(1)}`,
        known_epochs: ["e1"],
        wall_ms: this.#now.wallMs,
        recovering: false,
        collection: { layout: this.floors.closing.view, promise: 0, ...report },
        ...fields,
      });
    }
    return this;
  }

  /** Ends the writes that have begun. */
  sync(kind: "applied" | "disk_full" = "applied"): this {
    for (const [writes, done] of this.#unsynced.splice(0)) {
      if (kind === "applied") writes.forEach(({ key, value }) => this.#disk.set(key, value));
      done({ kind });
    }
    return this;
  }

  /** Begins to store the lowest position 100, the own floor 60 and the kept floor 50. */
  raise(): this {
    this.kept.raiseLowest(100, () => {});
    this.kept.raise(this.main, { own: 60, proven: 50, isRemoving: true });
    this.kept.tick();
    return this;
  }

  /** Lets the lowest position rise as far as it may, and then the floors. */
  settle(): this {
    this.#now.monotonicMs += this.config.settings.antiEntropyIntervalMs;
    for (let step = 0; step < 2; step++) {
      this.floors.tick();
      this.kept.tick();
      this.sync().kept.invariants();
    }
    return this;
  }

  #place(options: StageOptions): void {
    const config = Object.assign(this.config, configOf({ memberCount: 3, ...options }));
    this.#keyspaces.clear();
    for (const [name, keyspace] of keyspacesOf(config)) this.#keyspaces.set(name, keyspace);
    const leaves = {
      of: () => ({ oldestTombstone: () => 1, hasKeysIn: () => this.hasForeignKeys }),
    } as never;
    this.#spaces.splice(
      0,
      Infinity,
      ...collectedSpacesOf(this.#keyspaces.values(), { config, id: "r1", leaves }),
    );
    this.#peerIds.splice(0, Infinity, ...config.members.map(({ id }) => id).filter((id) => id !== "r1"));
  }
}
