/**
 * Attacks one cluster: starts the replicas, runs the attackers and the well-behaved clients, and checks the
 * replicas afterwards.
 * @module
 */
import { join } from "@std/path";
import { Random } from "../../src/base/random.ts";
import { readConfigFile } from "../../src/config/file/config_file.ts";
import { Caller } from "../../src/client/caller.ts";
import { TcpLink } from "../../src/client/tcp_link.ts";
import { generateSecret } from "../../src/transport/secret_proof.ts";
import { authorityCertificate } from "../../src/transport/tls/issue.ts";
import type { ClusterOptions } from "../../src/testing/cluster_toml.ts";
import { LocalCluster } from "../../tests/harness/processes.ts";
import { disposable } from "../bench/interrupt.ts";
import { fillKeys, findDamage } from "./aftermath.ts";
import type { Answered, AnswererOrder } from "./answerer.ts";
import type { AttackerOrder } from "./attacker.ts";
import { Budget, type Spent } from "./budget.ts";
import type { DiskRecord } from "./disk_probe.ts";
import { ABSENT_ID } from "./faults.ts";
import { VALUE_BYTES_MAX } from "./wire.ts";
import { judge, type Summary } from "./judge.ts";
import { findLockouts } from "./lockouts.ts";
import { ANSWER_WITHIN_MS, PoliteClient, PoliteRecord } from "./polite_client.ts";
import { Thread } from "./thread.ts";
import { Vitals } from "./vitals.ts";

/** The parameters of a run. */
export interface FuzzRun {
  readonly hasSecret: boolean;
  readonly hasFaults: boolean;
  /** Whether a cluster with a secret requires TLS. */
  readonly wantsTls: boolean;
  /** The binary that the replicas run. Defaults to `QUARTET_BINARY` if set, otherwise to the sources. */
  readonly binary?: string;
  readonly seconds: number;
  readonly seed: number;
  readonly politeCount: number;
  readonly rate: number;
  onProgress(line: string): void;
}

const REPLICA_IDS = ["r1", "r2", "r3", "r4"];
/**
 * The fraction of the run spent on the warm-up, capped at `WARM_UP_MAX_S`. Attacks run as usual during the
 * warm-up, but memory and latency are not checked.
 */
const WARM_UP_SHARE = 0.4;
const WARM_UP_MAX_S = 180;
/** Phases with and without attacks alternate, so that background load affects both kinds similarly. */
const QUIET_S = 2;
const ATTACKED_S = 6;
const PROGRESS_EVERY_S = 10;
/** The run ends early if `PoliteRecord.complaints` reaches this length. */
const COMPLAINTS_MAX = 20;

/** Attacks one cluster. Keeps the directory of the cluster if there was a violation. */
export async function fuzz(run: FuzzRun): Promise<{ readonly summary: Summary; readonly directory: string }> {
  const random = new Random(run.seed);
  const cluster = await LocalCluster.create(clusterOptions(run));
  await using _ending = disposable(() => cluster[Symbol.asyncDispose]());
  await Promise.all(REPLICA_IDS.map((id) => cluster.start(id)));
  await cluster.waitUp(...REPLICA_IDS);
  const parsed = await readConfigFile(cluster.config);
  if (!parsed.ok) throw new Error(parsed.failure.join("; "));
  const { secret, settings } = parsed.value;
  const authority = settings.tls === "off" ? undefined : await authorityCertificate(secret!);
  // `local` has a function, which cannot be sent to a thread.
  const config = { ...parsed.value, authority, local: undefined };
  const replicas = config.members.filter(({ id }) => id !== ABSENT_ID);
  const link = new TcpLink(config);
  const caller = new Caller({ link, replicas, areAllMembers: true, timeoutMs: ANSWER_WITHIN_MS });
  using _closing = { [Symbol.dispose]: () => caller.close() };
  await fillKeys(caller);

  const record = new PoliteRecord();
  const clients = Array.from({ length: run.politeCount }, (_, index) => {
    const coordinator = replicas[index % replicas.length]!;
    const isHttp = index % 2 === 1;
    return new PoliteClient({ record, caller, config, coordinator, isHttp, random: random.fork() });
  });
  const vitals = new Vitals(cluster, caller, REPLICA_IDS, record.complaints);
  const order = { config, replicas, seed: random.uint32(), rate: run.rate };
  const logFile = join(cluster.directory, "attacks.log");
  const attacker = new Thread<Spent>("attacker.ts", { ...order, logFile } satisfies AttackerOrder);
  const answerer = new Thread<Answered>("answerer.ts", order satisfies AnswererOrder);
  const probe = new Thread<DiskRecord>("disk_probe.ts", join(cluster.directory, "probe"));
  const asking = clients.map((client) => client.run());

  const beganMs = performance.now();
  const passedS = (): number => (performance.now() - beganMs) / 1000;
  const isOver = (): boolean =>
    passedS() >= run.seconds || attacker.hasFailed || cluster.deaths.length > 0 ||
    record.complaints.length >= COMPLAINTS_MAX;
  let shownS = 0;
  const runPhase = async (seconds: number, phase?: PoliteRecord["phase"]): Promise<void> => {
    record.phase = phase;
    for (const endS = passedS() + seconds; passedS() < endS && !isOver();) {
      await vitals.look();
      if (passedS() - shownS < PROGRESS_EVERY_S) continue;
      shownS = passedS();
      run.onProgress(
        `${Math.round(shownS)} s: ${attacker.last?.opened} connections from attackers, ` +
          `${record.requestCount} polite requests, ${record.undoneCount} failed`,
      );
    }
  };
  await runPhase(Math.min(WARM_UP_MAX_S, WARM_UP_SHARE * run.seconds));
  vitals.forgetSizes();
  while (!isOver()) {
    attacker.tell("pause");
    await runPhase(QUIET_S, "quiet");
    attacker.tell("resume");
    await runPhase(ATTACKED_S, "attacked");
  }
  record.isOver = true;
  await Promise.all([...asking, attacker.end(), answerer.end(), probe.end()]);

  const complaints = [...cluster.deaths.map((death) => `a replica died: ${death}`), ...record.complaints];
  if (attacker.hasFailed) complaints.push("the attacker thread failed, so the run proves nothing");
  const { connections: answered = 0, leak } = answerer.last ?? {};
  if (answerer.hasFailed || answered === 0) {
    complaints.push("the client that dials the false replica has failed");
  }
  if (leak !== undefined) complaints.push(`a false replica was sent ${leak}`);
  if (cluster.deaths.length === 0) complaints.push(...await findDamage(caller, config, replicas, clients));
  if (cluster.deaths.length === 0) {
    const lockouts = replicas.map((replica) => findLockouts(config, replica, cluster.pid(replica.id)));
    complaints.push(...(await Promise.all(lockouts)).flat());
  }
  const spent = attacker.last ?? new Budget().spent;
  const disk = probe.hasFailed ? undefined : probe.last;
  const judged = judge({ complaints, spent, polite: record, vitals, disk }, run.seconds);
  const summary = { ...judged, attacks: { ...judged.attacks, "false replica": answered } };
  if (summary.violations.length > 0) cluster.keepDirectory();
  return { summary, directory: cluster.directory };
}

function clusterOptions({ hasSecret, hasFaults, wantsTls, binary }: FuzzRun): ClusterOptions {
  const onAll = { partitioner: "all", replication: REPLICA_IDS.length, default_level: "QUORUM" };
  const text = { keys: "text", ...onAll };
  return {
    replicas: REPLICA_IDS.length + 1,
    http: true,
    launcher: binary,
    keyspaces: { main: { keys: "byte", ...onAll }, items: text, polite: text },
    settings: { value_bytes_max: VALUE_BYTES_MAX, tls: hasSecret && wantsTls ? "required" : "off" },
    top: { faults: hasFaults, ...(hasSecret ? { secret: generateSecret() } : {}) },
  };
}
