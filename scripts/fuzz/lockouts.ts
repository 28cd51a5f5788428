/**
 * Checks that replicas serve new clients after early resets. The well-behaved clients cannot show this, because they
 * keep their connections. The resets are repeated after the attacks, whose many connections can hide a lowered limit.
 * @module
 */
import { Caller } from "../../src/client/caller.ts";
import { TcpLink } from "../../src/client/tcp_link.ts";
import type { ClusterConfig, Member } from "../../src/config/cluster.ts";
import { problemsAfter } from "./aftermath.ts";
import { Budget } from "./budget.ts";
import { HostileConnection, openAndReset } from "./hostile_connection.ts";
import { HEALTH } from "./http.ts";
import { ANSWER_WITHIN_MS } from "./polite_client.ts";

const RESET_COUNT = 3;
const CLIENT_COUNT = 8;
const SERVES_WITHIN_MS = 15_000;

/** Resets connections to both ports of a replica, and returns the problems that new clients still have after a while. */
export async function findLockouts(config: ClusterConfig, replica: Member, pid: number): Promise<string[]> {
  await resetBeforeAccept(replica, pid);
  const problems = await problemsAfter(SERVES_WITHIN_MS, async () => [
    ...await wireProblems(config, replica),
    ...await httpProblems(config, replica),
  ]);
  return problems.map((problem) => `after early resets, ${replica.id} does not serve ${problem}`);
}

/** The process is stopped meanwhile, so that each reset is sure to come before the accept. */
async function resetBeforeAccept(replica: Member, pid: number): Promise<void> {
  Deno.kill(pid, "SIGSTOP");
  try {
    for (let count = 0; count < RESET_COUNT; count++) {
      for (const place of [replica, replica.http!]) await openAndReset(place, new Budget());
    }
  } finally {
    Deno.kill(pid, "SIGCONT");
  }
}

async function wireProblems(config: ClusterConfig, replica: Member): Promise<string[]> {
  const options = { replicas: [replica], areAllMembers: true, timeoutMs: ANSWER_WITHIN_MS };
  using connected = new DisposableStack();
  for (let count = 0; count < CLIENT_COUNT; count++) {
    const caller = new Caller({ ...options, link: new TcpLink(config) });
    connected.defer(() => caller.close());
    const { result } = await caller.ask(replica.id, {
      op: "get",
      keyspace: "polite",
      key: "any",
      level: "ONE",
    });
    if (!result.ok && result.failure.code !== "not_found") return [`a new client: ${result.failure.message}`];
  }
  return [];
}

async function httpProblems({ authority }: ClusterConfig, { http }: Member): Promise<string[]> {
  const connection = await HostileConnection.open(http!, new Budget());
  if (connection === undefined) return ["HTTP: no connection"];
  if (authority !== undefined) await connection.secure(authority);
  await connection.send(HEALTH);
  const line = await connection.readLine() ?? "no answer";
  const isOrderly = false;
  await connection.end(isOrderly);
  return line.startsWith("HTTP/1.1 200") ? [] : [`HTTP: ${line.trim()}`];
}
