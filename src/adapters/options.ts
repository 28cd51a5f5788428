/**
 * Checks the options of the adapters. The adapters use only the public methods of a client, because the client may
 * come from another copy of the package.
 * @module
 */
import type { KvClient } from "../client/library/exports.ts";
import { unknownField } from "../protocol/fields.ts";
import { TTL_MS_MAX } from "../protocol/limits.ts";

interface AdapterOptions {
  readonly client: KvClient;
  readonly prefix?: string;
  readonly ttl_ms?: number;
  readonly noNamespaceAffectsAll?: boolean | undefined;
}

/**
 * Checks and returns the options of an adapter. `others` names the options that it takes besides `client` and
 * `prefix`, and `surplus` has any arguments after the options. Throws `TypeError`.
 */
export function requireOptions<Options extends AdapterOptions>(
  adapter: string,
  options: Options,
  { others = [], surplus }: { others?: readonly string[]; surplus: readonly unknown[] },
): Options {
  if (typeof options?.client?.transaction !== "function") {
    throw new TypeError(`${adapter} needs { client }, which is the result of await connect(…)`);
  }
  const known = ["client", "prefix", ...others];
  if (surplus.some((argument) => argument !== undefined)) {
    throw new TypeError(`${adapter} takes its options in one object: { ${known.join(", ")} }`);
  }
  const unknown = unknownField(options, known, "the options");
  if (unknown !== undefined) throw new TypeError(`${adapter}: ${unknown.message}`);
  const { prefix, ttl_ms, noNamespaceAffectsAll } = options;
  // Refuse an empty prefix, because an adapter clears its store by deleting all keys with its prefix.
  if (prefix !== undefined && (typeof prefix !== "string" || prefix === "")) {
    throw new TypeError(`${adapter}: prefix must be a text that is not empty`);
  }
  if (ttl_ms !== undefined && !(typeof ttl_ms === "number" && ttl_ms > 0)) {
    throw new TypeError(`${adapter}: ttl_ms must be a number above 0`);
  }
  if (noNamespaceAffectsAll !== undefined && typeof noNamespaceAffectsAll !== "boolean") {
    throw new TypeError(`${adapter}: noNamespaceAffectsAll must be true or false`);
  }
  return options;
}

/** The nearest time to live that a replica accepts. */
export function clampTtl(ms: number): number {
  return Math.max(1, Math.min(TTL_MS_MAX, Math.ceil(ms)));
}
