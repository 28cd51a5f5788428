/** Uses the cluster file to give advice on a failed request, such as another keyspace to use. @module */
import type { Failure } from "../../protocol/failure.ts";
import type { Call } from "../text/verb.ts";

/** The failed request. */
export interface Question {
  /** The key, or a prefix of keys. */
  readonly key?: string | number | undefined;
  /** Whether the request needs a strong keyspace, as a compare-and-set does. */
  readonly isConditional?: boolean;
}

/** Prints advice on a failed request, if any advice applies. */
export function noteAdvice(call: Call, failure: Failure, question: Question): void {
  const advice = adviceOn(failure, call, question);
  if (advice !== undefined) call.output.note(advice);
}

/**
 * Returns `call` with the cluster's configuration added, so that advice can suggest another keyspace. Asks the
 * cluster only if the client has no cluster file and the request was refused as malformed.
 */
export async function withKeyspaces(call: Call, { code }: Failure): Promise<Call> {
  if (call.config !== undefined || code !== "malformed_request") return call;
  // Import these modules only here, so that a successful get or put does not load them.
  const { newestConfiguration } = await import("./newest.ts");
  const { configOf } = await import("../../config/agreed.ts");
  const agreed = await newestConfiguration(call);
  const config = agreed.ok ? configOf(agreed.value) : agreed;
  return config.ok ? { ...call, config: config.value } : call;
}

/** The advice in one sentence; undefined if there is none. */
function adviceOn(
  { code }: Failure,
  { config, keyspace, isStdinTaken }: Call,
  { key = "", isConditional = false }: Question,
): string | undefined {
  const name = keyspace ?? config?.defaultKeyspace;
  const asked = name === undefined ? undefined : config?.keyspaces.get(name);
  if (config === undefined || asked === undefined) return undefined;
  if (code === "unknown_keyspace") {
    return `keyspace "${name}" is in the file, but the replica runs without it; ` +
      "to add it, run quartet client apply";
  }
  if (code !== "malformed_request" && code !== "key_out_of_range") return undefined;
  const isTextKey = !/^\d*;?$/.test(String(key));
  const needsLog = isConditional && asked.mode !== "strong";
  if (!needsLog && !(isTextKey && asked.keys === "byte")) return undefined;
  const other = [...config.keyspaces.values()].find(({ keys, mode }) =>
    (!needsLog || mode === "strong") && (!isTextKey || keys === "text")
  );
  const way = isStdinTaken === true ? `use ${other?.name}` : `--keyspace ${other?.name}`;
  if (needsLog) return other && `for a strong keyspace: ${way}`;
  return `keyspace "${name}" has byte keys, 0 to 255; for text keys: ` +
    (other === undefined ? 'add a keyspace with keys = "text"' : way);
}
