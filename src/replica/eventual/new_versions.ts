/** Creates the version for a client's write, and checks whether there is room for another sibling. @module */
import type { ByteString } from "../../base/bytes.ts";
import { siblingBytesMax } from "../../config/cluster.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import type { Failure } from "../../protocol/failure.ts";
import { decodeRecord, encodeRecord } from "../../versions/record.ts";
import type { Stamp } from "../../versions/stamp.ts";
import { type Origin, originOf, startOrigin, type Version } from "../../versions/version.ts";
import type { Core } from "../core/core.ts";
import type { Directory } from "../directory/directory.ts";
import { type CausalTokens, depsOf, WITHOUT_TOKENS } from "../sessions/tokens.ts";
import { seenOf, SiblingRoom } from "./siblings.ts";

/** A client's write. */
export interface Writing {
  readonly keyspace: Keyspace;
  readonly key: ByteString;
  /** The value of a put; absent for a delete. */
  readonly value: string | undefined;
  readonly ttlMs?: number | undefined;
  readonly causal: CausalTokens;
}

/** Creates the versions of one replica. */
export class NewVersions {
  readonly #core: Core;
  readonly #origin: Origin;
  readonly #directory: Directory;
  readonly #room = new SiblingRoom();

  constructor({ core, directory }: { readonly core: Core; readonly directory: Directory }) {
    this.#core = core;
    this.#directory = directory;
    this.#origin = originOf(core.selfId, core.epoch);
  }

  /** Creates the version for a write, with the given stamp. */
  of({ keyspace, key, value, ttlMs, causal }: Writing, stamp: Stamp): Version {
    const origin = keyspace.config.siblings && !this.#directory.hasOwnWrites(keyspace)
      ? startOrigin(this.#origin, this.#directory.lineage.token)
      : this.#origin;
    if (causal === WITHOUT_TOKENS && value !== undefined && ttlMs === undefined) {
      return { stamp, origin, value };
    }
    return {
      stamp,
      origin,
      ...(value === undefined ? {} : { value }),
      ...(ttlMs === undefined ? {} : { expires: this.#expiryOf(ttlMs, causal) }),
      ...(keyspace.config.siblings ? this.#seenOf(keyspace, key, causal) : {}),
      ...depsOf(causal),
    };
  }

  /**
   * The expiry time of a value. If the client's session has seen a value expire at some time, the TTL starts no earlier
   * than that time. The session's reads hide all values that expire up to that time, so they could otherwise hide the
   * new value at once.
   */
  #expiryOf(ttlMs: number, { session }: CausalTokens): number {
    const { wallMs } = this.#core.peers.clocks.ttlStart();
    return Math.max(wallMs, session?.expiredMs ?? 0) + ttlMs;
  }

  /** Returns a failure if the key has no room for another sibling; otherwise undefined. */
  checkRoom(writing: Writing): Failure | undefined {
    const { store, config } = this.#core;
    const { keyspace, key, causal } = writing;
    const storeKey = keyspace.storeKey(key);
    return this.#room.check(storeKey, {
      found: store.get(storeKey),
      context: causal.context,
      bytes: encodeRecord([this.of(writing, 0)]).length,
      limits: {
        countMax: keyspace.config.siblingsMax,
        bytesMax: siblingBytesMax(config.settings, keyspace.copies),
      },
    });
  }

  /** Reserves room for a version whose record has this size, before the version is stored. */
  reserve({ keyspace, key }: Writing, bytes: number): void {
    this.#room.reserve(keyspace.storeKey(key), bytes);
  }

  /** Releases the reservation after the version was stored or rejected. */
  release({ keyspace, key }: Writing, bytes: number): void {
    this.#room.release(keyspace.storeKey(key), bytes);
  }

  /**
   * The versions that the writer has seen, according to its context. The session is ignored. Why: a session
   * covers all keys, so the write would replace siblings that the client has not read (HAZARD H11).
   */
  #seenOf(keyspace: Keyspace, key: ByteString, { context }: CausalTokens): Pick<Version, "seen"> {
    const { peers, selfId, config, store } = this.#core;
    return seenOf(context, {
      entriesMax: config.settings.clockEntriesMax,
      stored: () => {
        const record = store.get(keyspace.storeKey(key));
        return record === undefined ? [] : decodeRecord(record);
      },
      isCurrent: (origin) =>
        keyspace.replicasOf(key).some((id) => (id === selfId ? this.#origin : peers.originOf(id)) === origin),
    });
  }
}
