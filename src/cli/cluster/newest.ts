/** Asks the members for the agreed configuration. @module */
import { fail, ok, type Result } from "../../base/failure.ts";
import { ask, silenceMs } from "../../client/ask.ts";
import { configOf, contentHash, isWithout, mayStemFrom, membersOf } from "../../config/agreed.ts";
import type { Agreed, ConfigStatus } from "../../protocol/agreed.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { Asking, Call } from "../text/verb.ts";

/** Time that a replica has to answer a request for its configuration or status. */
export const ANSWER_MS = 2000;

/** The newest configuration that any replica reports. */
export async function newestConfiguration(call: Call): Promise<Result<ConfigStatus, Failure>> {
  let all = await askConfigurations(call);
  // If no replica has answered, ask again and wait for the whole `--timeout`, because the command cannot go on
  // without an answer.
  if (answered(all).length === 0 && (call.timeoutMs ?? 0) > ANSWER_MS) {
    all = await askConfigurations(call, [], call.timeoutMs);
  }
  const known = answered(all);
  if (known.length === 0) {
    const failure = all.find((answer) => !answer.ok);
    return fail(
      failure?.ok === false ? failure.failure : { code: "unavailable", message: "no replica answered" },
    );
  }
  const members = await call.caller.members();
  return members.ok ? ok(newestOf(known, members.value.map(({ id }) => id))!) : members;
}

/**
 * Picks the newest of the reported configurations, which is normally the one with the highest number.
 *
 * A replica that has not joined yet reports only its own cluster file, so its answer loses against a member's answer
 * with the same number. If the answers come from two clusters with the same name, their numbers cannot be compared.
 * Then the cluster wins that has more of the replicas in `asked` as members or founders (its members before its first
 * change). Among equals, the one with the fewest other members wins, and then the one that most replicas report, as in
 * `status`.
 */
export function newestOf(
  known: readonly ConfigStatus[],
  asked: readonly string[] = known.map(({ replica }) => replica),
): ConfigStatus | undefined {
  const latest = known.filter((one) =>
    !known.some((other) => rankOf(other) > rankOf(one) && mayLeadTo(one, other))
  );
  const unaskedCount = (config: Agreed): number =>
    membersOf(config).filter((id) => !asked.includes(id)).length;
  const sides = [...Map.groupBy(known, ({ content }) => contentHash(content)).values()];
  const sharerCount = (config: ConfigStatus): number => sides.find((side) => side.includes(config))!.length;
  return latest.sort((a, b) =>
    strangerCount(a, asked) - strangerCount(b, asked) || b.number - a.number ||
    unaskedCount(a) - unaskedCount(b) || sharerCount(b) - sharerCount(a)
  )[0];
}

/**
 * The number of replicas in `asked` that are neither members nor founders (the members before the cluster's first
 * change).
 */
export function strangerCount(config: Agreed, asked: readonly string[]): number {
  return asked.filter((id) => isWithout(config, id) && !config.founders?.includes(id)).length;
}

/** Whether `other` may be the same configuration as `one`, or a later one of the same cluster. */
export function mayLeadTo(one: ConfigStatus, other: ConfigStatus): boolean {
  if (one.identity !== undefined) return one.identity === other.identity;
  return one.unjoined || mayStemFrom(other, one) || strangerCount(other, [one.replica]) === 0;
}

function rankOf({ number, unjoined }: ConfigStatus): number {
  return unjoined ? number - 0.5 : number;
}

/**
 * Asks each member, except those in `except`, for its newest known configuration. If the answers name members that
 * the client did not know, or has asked in vain at a former address, asks those too.
 */
export async function askConfigurations(
  call: Asking,
  except: readonly string[] = [],
  limitMs: number = silenceMs(call, ANSWER_MS),
): Promise<Result<ConfigStatus, Failure>[]> {
  const members = await call.caller.members();
  if (!members.ok) return [members];
  const asked = members.value.map(({ id }) => id).filter((id) => !except.includes(id));
  const answers = await Promise.all(asked.map(async (id) => {
    const result = await ask(call.caller, id, { op: "config" }, limitMs);
    return result.ok ? ok(result.value.config) : result;
  }));
  const newest = newestOf(answered(answers), members.value.map(({ id }) => id));
  const config = newest && configOf(newest);
  const changed = config?.ok ? call.caller.follow(newest!.number, config.value.members) : [];
  if (changed.length === 0) return answers;
  const settled = asked.filter((id, at) => answers[at]!.ok || !changed.includes(id));
  const kept = answers.filter((_, at) => settled.includes(asked[at]!));
  return [...kept, ...await askConfigurations(call, [...except, ...settled], limitMs)];
}

/** The configurations of the successful answers. */
export function answered(answers: readonly Result<ConfigStatus, Failure>[]): ConfigStatus[] {
  return answers.flatMap((answer) => answer.ok ? [answer.value] : []);
}

/** The newest configuration with its tokens and certificates. Needs the secret. */
export async function wholeConfiguration(call: Call): Promise<Result<ConfigStatus, Failure>> {
  const newest = await newestConfiguration(call);
  if (!newest.ok) return newest;
  const result = await ask(call.caller, newest.value.replica, { op: "config", whole: true });
  return result.ok ? ok(result.value.config) : result;
}
