/**
 * A cluster that grows, replaces replicas and shrinks while applications use it, on real processes.
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { join } from "@std/path";
import { print } from "../../../scripts/print.ts";
import { Random } from "../../../src/base/random.ts";
import type { Operation } from "../../../src/checker/history/history.ts";
import { connect } from "../../../src/client/library/connect.ts";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import { QuartetError } from "../../../src/client/library/quartet_error.ts";
import { unless } from "../../harness/abilities.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { type CommandResult, LocalCluster, runQuartet } from "../../harness/processes.ts";
import { sized } from "../../harness/sized.ts";
import { PATIENT } from "../../harness/cluster_file.ts";
import { pause } from "../../harness/pause.ts";
import { encodeHistory } from "../../../scripts/sim/encode_history.ts";

const SEED = Number(Deno.env.get("QUARTET_SEED") ?? Date.now() % 1_000_000);
const CLIENTS = 8;
/** Each client writes only its own keys. */
const KEYS_EACH = 12;
/** Time to notice a closed connection, and a silent replica. */
const NOTICE_MS = { kill9: 1000, pause: PATIENT.failure_timeout_ms + 1000 };
const FIRST = ["r1", "r2", "r3"];
const MOST = [...FIRST, "r4", "r5", "r6", "r7"];
const LAST = ["r1", "r2", "r8"];

/** The writes of one key, all by the same client. Their numbers increase. */
interface Own {
  readonly key: string;
  /** The last write that was acknowledged, and the last that was sent. */
  acked: number;
  latest: number;
  /** The numbers of the deletes. */
  readonly deletes: Set<number>;
}

/** A request that failed. */
interface Failed {
  readonly op: Operation["op"];
  readonly invokedMs: number;
  readonly endedMs: number;
  readonly error: QuartetError;
}

/** The time from killing or pausing a replica until its clients and peers have noticed. */
interface Blow {
  readonly id: string;
  readonly beganMs: number;
  readonly noticedMs: number;
}

/**
 * Whether a write was sent to a replica before that replica was known to be down. No other replica can repeat
 * such a write, because it may have happened.
 */
function isCutOff({ op, invokedMs, endedMs, error }: Failed, blow: Blow): boolean {
  return op !== "get" && !error.definite && error.message.includes(blow.id) &&
    invokedMs <= blow.noticedMs && endedMs >= blow.beganMs;
}

/** One application: a session that reads and writes until `isOver`. */
class Application {
  readonly own: readonly Own[];
  readonly operations: Operation[] = [];
  readonly failures: Failed[] = [];
  readonly #kv: KvClient;
  readonly #client: number;
  readonly #random: Random;
  readonly #since: number;
  #count = 0;

  constructor(kv: KvClient, client: number, random: Random, since: number) {
    this.#kv = kv.session();
    this.#client = client;
    this.#random = random;
    this.#since = since;
    this.own = Array.from({ length: KEYS_EACH }, (_, at) => ({
      ...{ key: `${client}/${at}`, acked: 0, latest: 0, deletes: new Set<number>() },
    }));
  }

  async run(isOver: () => boolean): Promise<void> {
    while (!isOver()) {
      const own = this.#random.pick(this.own);
      if (this.#random.below(2) === 0) await this.#write(own);
      else await this.#read(own);
      await pause(this.#random.below(10));
    }
  }

  async #write(own: Own): Promise<void> {
    const number = ++this.#count;
    const isDelete = this.#random.below(5) === 0;
    if (isDelete) own.deletes.add(number);
    own.latest = number;
    const wasAcked = await this.#record(isDelete ? "delete" : "put", own.key, async () => {
      if (isDelete) await this.#kv.delete(own.key);
      else await this.#kv.put(own.key, `${number}`);
      return isDelete ? undefined : `${number}`;
    }, isDelete ? undefined : `${number}`);
    if (wasAcked) own.acked = number;
  }

  async #read(own: Own): Promise<void> {
    await this.#record("get", own.key, async () => {
      const value = await this.#kv.get(own.key);
      checkValue(own, value);
      return value;
    });
  }

  /** Carries out an operation, and adds it to the history. Returns whether it succeeded. */
  async #record(
    op: Operation["op"],
    key: string,
    act: () => Promise<string | undefined>,
    written?: string,
  ): Promise<boolean> {
    const invokedMs = performance.now() - this.#since;
    const common = { client: this.#client, op, key, required: 2, coordinator: "", invokedMs, acked: [] };
    try {
      const value = await act();
      this.operations.push({ ...common, value, endedMs: performance.now() - this.#since, outcome: "ok" });
      return true;
    } catch (error) {
      if (!(error instanceof QuartetError)) throw error;
      const endedMs = performance.now() - this.#since;
      this.failures.push({ op, invokedMs, endedMs, error });
      this.operations.push({
        ...{ ...common, value: written },
        ...(error.definite || op === "get"
          ? { endedMs, outcome: "fail" }
          : { endedMs: Infinity, gaveUpMs: endedMs, outcome: "info" }),
      });
      return false;
    }
  }
}

/** The value must be that of the last acknowledged write, or of a later one that may have happened. */
function checkValue({ key, acked, latest, deletes }: Own, value: string | undefined): void {
  if (value !== undefined) {
    const number = Number(value);
    assert(
      number >= acked && number <= latest,
      `${key} is ${value}; acknowledged: ${acked}, latest: ${latest}`,
    );
    return;
  }
  const isDeleted = acked === 0 || [...deletes].some((number) => number >= acked);
  assert(isDeleted, `${key} is missing; acknowledged: ${acked}`);
}

const WHY_NOT = sized("a long run: QUARTET_FULL=1", undefined);

Deno.test(
  unless(WHY_NOT, "A cluster of three replicas grows to seven and shrinks again while applications use it"),
  async () => {
    await using cluster = await LocalCluster.create({
      replicas: 8,
      settings: PATIENT,
      keyspaces: {
        items: { keys: "text", replication: 3, partitioner: "consistent-hash", default_level: "QUORUM" },
      },
    });
    const all = await Deno.readTextFile(cluster.config);
    /** Writes the cluster file for these members. */
    const configure = (ids: readonly string[]): Promise<void> => {
      const [head = "", ...parts] = all.split("[[replica]]");
      const rest = parts.at(-1)!.slice(parts.at(-1)!.indexOf("[keyspace"));
      const tables = parts.map((part) => part.split("[keyspace")[0]!);
      const members = cluster.ids.flatMap((id, at) => ids.includes(id) ? [`[[replica]]${tables[at]}`] : []);
      return Deno.writeTextFile(cluster.config, head + members.join("") + rest);
    };
    await configure(FIRST);
    await Promise.all(FIRST.map((id) => cluster.start(id)));
    await cluster.waitUp();
    const random = new Random(SEED);
    const since = performance.now();
    await using kv = await connect({ config: cluster.config });
    let isOver = false;
    const applications = Array.from(
      { length: CLIENTS },
      (_, at) => new Application(kv, at + 1, random.fork(), since),
    );
    const running = applications.map((application) => application.run(() => isOver));
    const report: string[] = [];
    const blows: Blow[] = [];
    const strike = async (how: "kill9" | "pause", id: string): Promise<void> => {
      const beganMs = performance.now() - since;
      await cluster[how](id);
      blows.push({ id, beganMs, noticedMs: performance.now() - since + NOTICE_MS[how] });
      report.push(`${how} ${id} at ${Math.round(beganMs)} ms`);
    };
    /** Carries out a change; meanwhile kills a replica, which starts again at once. */
    const change = async (victim: string, ...words: string[]): Promise<void> => {
      const beganMs = performance.now();
      const changing: Promise<CommandResult> = cluster.client(...words, "--yes");
      await eventually(async () => {
        const { step } = JSON.parse((await cluster.client("--json", "config")).stdout || "{}");
        return step !== undefined;
      }, { withinMs: 60_000, what: `${words.join(" ")} has begun` });
      await strike("kill9", victim);
      await cluster.start(victim);
      const { code, stderr } = await changing;
      assertEquals(code, 0, `${words.join(" ")}: ${stderr}`);
      report.push(`${words.join(" ")}: ${((performance.now() - beganMs) / 1000).toFixed(1)} s`);
    };

    await configure(MOST);
    const joining = MOST.slice(3).map((id) => cluster.start(id));
    await change("r2", "apply");
    await Promise.all(joining);

    await strike("kill9", "r3");
    const place = cluster.places.find(({ id }) => id === "r8")!;
    await configure([...MOST.filter((id) => id !== "r3"), "r8"]);
    const replacing = cluster.start("r8");
    await change("r5", "member", "replace", "r3", "r8", `${place.host}:${place.port}`, "--gone");
    await replacing;

    await strike("pause", "r7");
    const removing = cluster.client("member", "remove", "r7", "--yes");
    await eventually(async () => {
      const { waits_for } = JSON.parse((await cluster.client("--json", "config")).stdout || "{}");
      return String(waits_for).startsWith("waits for r7");
    }, { withinMs: 60_000, what: "the removal waits for r7" });
    cluster.resume("r7");
    const removed = await removing;
    assertEquals(removed.code, 0, removed.stderr);

    // This removal ends without r6, which returns later with its old values.
    await strike("pause", "r6");
    const forgotten = await cluster.client("member", "remove", "r6", "--gone", "--yes");
    assertEquals(forgotten.code, 0, forgotten.stderr);
    cluster.resume("r6");
    await eventually(() => Promise.resolve(!cluster.isRunning("r6")), {
      withinMs: 60_000,
      what: "r6 has stopped",
    });

    await configure(LAST);
    await change("r1", "apply");

    isOver = true;
    await Promise.all(running);
    for (const own of applications.flatMap((application) => application.own)) {
      checkValue(own, await kv.get(own.key, { level: "ALL" }));
    }
    const operations = applications.flatMap((application) => application.operations);
    const file = join(cluster.directory, "growth.ndjson");
    await Deno.writeTextFile(
      file,
      encodeHistory({ operations, copies: 3, diskLosses: [], clockSpreadMs: 0 }),
    );
    const { code, stdout, stderr } = await runQuartet(["client", "check", file, "--model", "sessions"]);
    assertEquals(code, 0, stdout + stderr);
    const failures = applications.flatMap((application) => application.failures);
    const describe = ({ op, invokedMs, endedMs, error }: Failed): string =>
      `${Math.round(invokedMs)} to ${Math.round(endedMs)} ms: ${op}: ${error.code}: ${error.message}`;
    report.push(
      `${operations.length} operations, ${failures.length} failed`,
      ...failures.map(describe),
    );
    print([...report, stdout].join("\n"));
    const avoidable = failures.filter((failed) => !blows.some((each) => isCutOff(failed, each)));
    assertEquals(avoidable.map(describe), [], report.join("\n"));
  },
);
