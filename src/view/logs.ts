/** The Raft logs of the members of a strong keyspace, for `show raft` and the dashboard. @module */
import { fail, ok, type Result } from "../base/failure.ts";
import type { Failure } from "../protocol/failure.ts";
import { LOG_END_COUNT, type LogEnd } from "../protocol/log_end.ts";
import type { Reply } from "../protocol/reply.ts";
import type { Request } from "../protocol/request.ts";
import type { Table } from "./table.ts";

type Ask = (request: Request) => Promise<Result<Reply, Failure>>;

interface MemberLog {
  /** Undefined if the member did not answer, or belongs to no group yet. */
  readonly log?: LogEnd | undefined;
  /** Why the member reported no entries. */
  readonly failure?: Failure;
}

/** Asks one member for its log. Resolves to undefined if the member belongs to no group yet. */
export async function askLog(ask: Ask, keyspace: string): Promise<Result<LogEnd | undefined, Failure>> {
  const result = await ask({ op: "inspect", keyspace, keys: [], log: true });
  if (!result.ok) return result;
  return ok(result.value.kind === "held" ? result.value.log : undefined);
}

/** Falls back on the status, which has no entries, if the asker may not read the keyspace, or the member is too old. */
async function memberLog(ask: Ask, keyspace: string): Promise<MemberLog> {
  const result = await askLog(ask, keyspace);
  if (result.ok) return { log: result.value };
  const { failure } = result;
  if (failure.code !== "forbidden" && failure.code !== "malformed_request") return { failure };
  const status = await ask({ op: "status" });
  const groups = status.ok && status.value.kind === "status" ? status.value.status.groups : undefined;
  const group = groups?.find((each) => each.keyspace === keyspace);
  const message = failure.code === "forbidden" ? failure.message : "it runs an earlier release";
  return { log: group && { ...group, entries: [] }, failure: { ...failure, message } };
}

export async function logTables(
  ids: readonly string[],
  keyspace: string,
  ask: (id: string, request: Request) => ReturnType<Ask>,
): Promise<Result<Table[], Failure>> {
  const members = await Promise.all(
    ids.map(async (id) => ({ id, ...await memberLog((request) => ask(id, request), keyspace) })),
  );
  if (members.every(({ log, failure }) => failure && !log)) return fail(members[0]!.failure!);
  const states = members.map(({ id, log, failure }) => {
    if (log === undefined) return [id, failure ? "?" : "outside", "-", "-", "-", "-"];
    const { role, term, vote = "-", commit, last } = log;
    return [id, role, term, vote, commit, last].map(String);
  });
  const all = members.flatMap(({ id, log }) =>
    log?.entries.map((entry) => ({ ...entry, id, isCommitted: entry.index <= log.commit })) ?? []
  ).sort((a, b) => a.index - b.index || a.term - b.term);
  const equals = Map.groupBy(all, ({ index, term, op, about }) => `${index} ${term} ${op} ${about}`);
  const entries = Array.from(equals.values(), (same) => {
    const { index, term, op, about } = same[0]!;
    // Without a committed entry at this index, the members may only lag behind the leader's commit index.
    const chosen = all.find((each) => each.index === index && each.isCommitted);
    const verdict = chosen && same.includes(chosen) ? "committed" : "not committed";
    const state = chosen ? verdict : "not known to be committed";
    return [String(index), String(term), `${op} ${about}`.trim(), same.map(({ id }) => id).join(" "), state];
  });
  const failures = members.filter(({ failure }) => failure !== undefined).map(({ id, log, failure }) =>
    `${id} ${log ? "shows no entries" : "did not answer"}: ${failure!.message}`
  );
  const note =
    `Each member shows up to ${LOG_END_COUNT} of its last entries, and drops applied ones in time. ` +
    "An entry that is not committed will be replaced; one that is not known to be committed may be.";
  return ok([
    { rows: [["member", "role", "term", "vote", "commit", "last"], ...states] },
    { rows: [["index", "term", "command", "shown by", "state"], ...entries], notes: [note, ...failures] },
  ]);
}
