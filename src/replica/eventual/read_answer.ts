/** Builds the answer to a client's get. @module */
import type { ByteString } from "../../base/bytes.ts";
import { fail, ok, type Result } from "../../base/failure.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { Level } from "../../protocol/level.ts";
import type { Receipt, Reply } from "../../protocol/reply.ts";
import { versionName } from "../../protocol/version_name.ts";
import { withoutExpired } from "../../versions/expiry.ts";
import type { Versions } from "../../versions/resolve.ts";
import type { Version } from "../../versions/version.ts";
import { type AddSeen, afterRead, type CausalTokens } from "../sessions/tokens.ts";
import { shownFirst, siblingsOf } from "./siblings.ts";

const NO_REPLICAS: readonly ReplicaId[] = [];

/** A get that needs an answer. */
export interface AskedGet {
  readonly keyspace: Keyspace;
  readonly key: ByteString;
  readonly level: Level;
  readonly causal: CausalTokens;
}

/** The outcome of a coordinated read. */
export interface ReadOutcome {
  readonly versions: Versions;
  readonly required: number;
  readonly answered: readonly ReplicaId[];
  readonly repaired: readonly ReplicaId[];
  readonly maybeStale?: boolean;
}

/** The answer to a get: the reply, or the failure `not_found`. */
export function readAnswer(
  { keyspace, key, level, causal }: AskedGet,
  { versions: found, required, answered, repaired, maybeStale = false }: ReadOutcome,
  { coordinator, addSeen }: { readonly coordinator: ReplicaId; readonly addSeen: AddSeen },
): Result<Reply, Failure> {
  const versions = withoutExpired(found, () => causal.session?.expiredMs ?? 0);
  const version = shownFirst(versions);
  const tokens = {
    ...afterRead(causal, keyspace.name, keyspace.wireKey(key), versions, addSeen),
    ...(maybeStale ? { maybe_stale: true as const } : {}),
  };
  if (version?.value === undefined) {
    return fail({
      code: "not_found",
      message: `key ${JSON.stringify(keyspace.wireKey(key))} ${missingText(version)}`,
      ...(version ? { version: versionName(version) } : {}),
      ...siblingsOf(versions),
      required,
      acked: answered,
      coordinator,
      ...tokens,
    });
  }
  const receipt: Receipt = {
    coordinator,
    keyspace: keyspace.name,
    level,
    required,
    copies: keyspace.copies,
    acked: answered,
    owed: NO_REPLICAS,
    repaired,
    version: versionName(version),
    ...tokens,
  };
  return ok({ kind: "value", value: version.value, ...siblingsOf(versions), receipt });
}

/** Explains why a key has no value. `version` is the key's latest version, if any. */
function missingText(version: Version | undefined): string {
  if (version === undefined) return "does not exist";
  return version.expires === undefined ? "was deleted" : "has expired";
}
