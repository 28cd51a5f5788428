/** The state of a strong keyspace in a test. A map is its store. @module */
import { keyspacesOf } from "../../src/placement/keyspace.ts";
import type { StoreReader } from "../../src/ports.ts";
import type { WireKey } from "../../src/protocol/request.ts";
import type { StoredValue } from "../../src/messages/command.ts";
import { type FrozenState, StateMachine } from "../../src/replica/strong/state/state_machine.ts";
import { configOf } from "./replica_stage.ts";
import { StageDisk } from "./stage_disk.ts";

/** A cluster with the strong keyspace `main`. */
export const STRONG_CONFIG = configOf({ memberCount: 3, main: { mode: "strong", keys: "text" } });
export const STRONG_KEYSPACE = keyspacesOf(STRONG_CONFIG).get("main")!;

/** The most entries in a page, so that a few values are read in several steps. */
const PAGE_COUNT = 3;

/** A state machine and its store. */
export class StrongState {
  readonly disk: StageDisk;
  readonly state: StateMachine;

  constructor(leader = "r1.e1", disk = new StageDisk()) {
    this.disk = disk;
    const { scan, snapshot } = disk.reader;
    let count = 0;
    const inSteps = (scan: StoreReader["scan"]): StoreReader["scan"] => (range) => {
      // The engine returns such a page after it has passed many deleted keys.
      if (++count % 3 === 0 && range.passedMax !== undefined) {
        return { entries: [], more: true, next: range.begin };
      }
      return scan({ ...range, countMax: Math.min(PAGE_COUNT, range.countMax) });
    };
    this.state = new StateMachine(STRONG_KEYSPACE, {
      ...disk.reader,
      scan: inSteps(scan),
      snapshot: () => {
        const stored = snapshot();
        return { ...stored, scan: inSteps(stored.scan) };
      },
    });
    this.state.leader = leader;
  }

  /** All values, read through a view. */
  values(): Map<WireKey, StoredValue> {
    return valuesOf(this.state);
  }
}

/** All values of a state, sorted by key. */
export function valuesOf(state: StateMachine): Map<WireKey, StoredValue> {
  const view = state.freeze();
  const values = readAll(view);
  view.values.end();
  return values;
}

/** The values of a view that are not read yet, sorted by key. */
export function readAll({ values }: FrozenState): Map<WireKey, StoredValue> {
  const all: [WireKey, StoredValue][] = [];
  while (!values.isRead) {
    for (const [key, value, stamp, origin] of values.read({ countMax: 10, bytesMax: 1000 })) {
      all.push([key, { value, stamp, origin }]);
    }
  }
  return new Map(all.sort(([a], [b]) => a < b ? -1 : 1));
}
