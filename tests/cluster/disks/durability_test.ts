/** Checks with strace that a replica syncs each write before it acknowledges it. @module */
import { assert, assertEquals } from "@std/assert";
import { unless, whyNoStrace } from "../../harness/abilities.ts";
import { ClusterClient } from "../../harness/cluster_client.ts";
import { LocalCluster } from "../../harness/processes.ts";
import { type SystemCall, SystemCallTrace } from "../../harness/system_calls.ts";

const CALLS = ["write", "writev", "pwrite64", "sendto", "sendmsg", "read", "recvfrom", "fdatasync", "fsync"];
const ROUNDS = 5;
const PUTS_PER_ROUND = 40;

/** The acknowledgements in the trace of one replica. */
interface Judgement {
  readonly toClients: number;
  readonly toPeers: number;
  /** The values that were acknowledged before their log record was synced. */
  readonly early: readonly string[];
}

/**
 * Finds the acknowledgements in a trace. Requires: each put has a unique value, which identifies its log
 * record and its acknowledgement.
 */
function judge(calls: readonly SystemCall[], logPath: string): Judgement {
  const received = new Map<string, string>();
  for (const { name, text } of calls) {
    // `27<socket:[138456]>, "…", 2048, 0, NULL, NULL) = 164`; one line may be received in two parts.
    const [, socket, bytes] = /^(\d+<socket[^>]*>), "(.*)"/s.exec(text) ?? [];
    if (!name.startsWith("re") || socket === undefined) continue;
    received.set(socket, (received.get(socket) ?? "") + bytes!.replaceAll('\\"', '"'));
  }
  /** By the socket and the id of the request. */
  const valuesByRequest = new Map<string, string>();
  const valuesByRound = new Map<string, readonly string[]>();
  for (const [socket, text] of received) {
    for (const [, id, value] of text.matchAll(/\{"id":(\d+),"op":"put"[^{}]*"value":"(value-\d+-)"/g)) {
      valuesByRequest.set(`${socket} ${id}`, value!);
    }
    for (const message of text.split('{"type":')) {
      const round = /^"write","round":(\d+),/.exec(message)?.[1];
      if (round !== undefined) valuesByRound.set(round, message.match(/value-\d+-/g) ?? []);
    }
  }
  const logged = new Map<string, SystemCall>();
  const syncs: SystemCall[] = [];
  const acknowledged: {
    readonly value: string;
    readonly begin: number;
    readonly target: "client" | "peer";
  }[] = [];
  for (const call of calls) {
    const text = call.text.replaceAll('\\"', '"');
    const isLog = text.includes(logPath);
    if (call.name.startsWith("f") && isLog) syncs.push(call);
    else if (call.name.startsWith("re")) continue;
    else if (isLog) {
      for (const [value] of text.matchAll(/value-\d+-/g)) if (!logged.has(value)) logged.set(value, call);
    } else {
      const socket = /^\d+<socket[^>]*>/.exec(text)?.[0];
      for (const [, id] of text.matchAll(/\{"id":(\d+),"ok":true/g)) {
        const value = valuesByRequest.get(`${socket} ${id}`);
        if (value !== undefined) acknowledged.push({ value, begin: call.begin, target: "client" });
      }
      for (const [, round] of text.matchAll(/"type":"written","round":(\d+)/g)) {
        for (const value of valuesByRound.get(round!) ?? []) {
          acknowledged.push({ value, begin: call.begin, target: "peer" });
        }
      }
    }
  }
  const early = acknowledged.filter(({ value, begin }) => {
    const record = logged.get(value);
    return !record || !syncs.some((sync) => sync.begin > record.end && sync.end < begin);
  });
  const count = (target: string): number => acknowledged.filter((ack) => ack.target === target).length;
  return { toClients: count("client"), toPeers: count("peer"), early: early.map(({ value }) => value) };
}

const reason = await whyNoStrace();

Deno.test({
  ...unless(reason, "H2, H24: strace shows a sync of each record before its acknowledgement"),
  fn: async () => {
    await using cluster = await LocalCluster.start();
    using client = new ClusterClient(cluster, 10_000);
    // Its requests have the same ids as the puts, on another connection.
    using other = new ClusterClient(cluster, 10_000);
    await using trace = await SystemCallTrace.start(cluster.pid("r1"), CALLS);
    let key = 0;
    for (let round = 0; round < ROUNDS; round++) {
      // Half of the puts go through r1, which answers the client. For the others, r1 answers r2.
      await Promise.all(Array.from({ length: PUTS_PER_ROUND }, async (_, index) => {
        const number = key++;
        const put = { op: "put", key: number % 256, value: `value-${number}-`, level: "ALL" } as const;
        await client.expect(index % 2 === 0 ? "r1" : "r2", put);
        await other.status("r1");
      }));
    }
    const calls = await trace.stop();
    const logPath = `${cluster.dataDirectory("r1")}/log-`;
    const half = ROUNDS * PUTS_PER_ROUND / 2;
    assertEquals(judge(calls, logPath), { toClients: half, toPeers: half, early: [] });

    // The check also finds missing and late syncs.
    assertEquals(judge(calls.filter(({ name }) => name !== "fdatasync"), logPath).early.length, 2 * half);
    const late = calls.map((call) => call.name === "fdatasync" ? { ...call, end: calls.length * 3 } : call);
    assert(judge(late, logPath).early.length === 2 * half);
  },
});
