/**
 * Checks the cluster after the attacks: all faults have ended, no acknowledged write is lost, and all
 * replicas converge.
 * @module
 */
import { askHoldings } from "../../src/cli/view/cluster.ts";
import type { Caller } from "../../src/client/caller.ts";
import type { ClusterConfig, Member } from "../../src/config/cluster.ts";
import type { WireKey } from "../../src/protocol/request.ts";
import { sleep } from "./budget.ts";
import type { PoliteClient } from "./polite_client.ts";
import { LARGE_KEY_FIRST, SMALL_VALUE_BYTES_MAX, VALUE_BYTES_MAX } from "./wire.ts";

const FILLED_WITHIN_MS = 20_000;
/** How long to wait for all faults to end. Longer than any fault that an attacker may request. */
const FAULTS_END_WITHIN_MS = 5000;
/**
 * How long to wait for the replicas to converge. The timeout is longer than the documented 10 s. Why: the
 * machine may still be busy with the attacks.
 */
const EQUAL_WITHIN_MS = 20_000;
const SHOWN_MAX = 5;
const GETS_AT_A_TIME = 32;

/**
 * Fills each key from 0 to 255 with the largest value that attackers may store under that key, so that their
 * writes do not count as memory growth later.
 */
export async function fillKeys(caller: Caller): Promise<void> {
  for (let key = 0; key <= 255; key++) {
    const value = "f".repeat(key < LARGE_KEY_FIRST ? SMALL_VALUE_BYTES_MAX : VALUE_BYTES_MAX);
    const [problem] = await problemsAfter(FILLED_WITHIN_MS, async () => {
      const { result } = await caller.request({ op: "put", key, value, level: "ALL" });
      return result.ok ? [] : [result.failure.message];
    });
    if (problem !== undefined) throw new Error(`before the attacks: ${problem}`);
  }
}

/** Returns the problems that remain after the attacks. */
export async function findDamage(
  caller: Caller,
  { faults, keyspaces }: ClusterConfig,
  replicas: readonly Member[],
  clients: readonly PoliteClient[],
): Promise<string[]> {
  const read = async (keyspace: string, key: WireKey): Promise<string | undefined> => {
    const { result } = await caller.request({ op: "get", keyspace, key, level: "ALL" });
    return result.ok && result.value.kind === "value" ? result.value.value : undefined;
  };
  // Faults are checked first. Why: a replica that is still paused would make all other checks fail slowly.
  const faultsLeft = !faults ? [] : await problemsAfter(FAULTS_END_WITHIN_MS, async () => {
    const list = { op: "fault", action: "list" } as const;
    const answers = await Promise.all(replicas.map(({ id }) => caller.ask(id, list)));
    const texts = answers.map(({ result, replica }) =>
      `${replica} still has faults: ${JSON.stringify(result)}`
    );
    return texts.filter((text) => !text.includes('"faults":[]'));
  });
  if (faultsLeft.length > 0) return faultsLeft;

  const damage: string[] = [];
  for (const [key, { allowed }] of clients.flatMap(({ keys }) => [...keys])) {
    const value = allowed.length === 0 ? undefined : await read("polite", key);
    if (allowed.length === 0 || value !== undefined && allowed.includes(value)) continue;
    const found = value === undefined ? "no value" : JSON.stringify(value);
    damage.push(`a get of ${key} at ALL returned ${found}; allowed: ${JSON.stringify(allowed)}`);
    if (damage.length >= SHOWN_MAX) return damage;
  }
  const compare = async (keyspace: string): Promise<string[]> => {
    const { keys, failures } = await askHoldings(caller, replicas, keyspace, []);
    const unequal = keys.filter(({ isEqual }) => !isEqual);
    // Reads the keys whose copies differ. Why: a faulty peer may have stored a value on one replica only. No
    // replica has a hint for this value, but a read repairs the other copies.
    for (let begin = 0; begin < unequal.length; begin += GETS_AT_A_TIME) {
      await Promise.all(unequal.slice(begin, begin + GETS_AT_A_TIME).map(({ key }) => read(keyspace, key)));
    }
    const silent = Array.from(
      failures,
      ([id, { message }]) => `${id} failed to list its keys: ${message}`,
    );
    const shown = unequal.slice(0, SHOWN_MAX).map(({ key }) => JSON.stringify(key)).join(", ");
    const counted = `${unequal.length} keys of ${keyspace} differ between replicas: ${shown}`;
    return unequal.length === 0 ? silent : [...silent, counted];
  };
  for (const keyspace of keyspaces.keys()) {
    damage.push(...await problemsAfter(EQUAL_WITHIN_MS, () => compare(keyspace)));
  }
  return damage;
}

/** Calls `look` until no problems remain, or until `withinMs` have passed. Returns the last problems. */
export async function problemsAfter(withinMs: number, look: () => Promise<string[]>): Promise<string[]> {
  const deadlineMs = performance.now() + withinMs;
  for (;;) {
    const problems = await look();
    if (problems.length === 0 || performance.now() > deadlineMs) return problems;
    await sleep(250);
  }
}
