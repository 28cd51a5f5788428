/** The changes of a `put_many`, which become objects only if a watch wants them. @module */
import type { PutManyCommand } from "../../../messages/command.ts";
import { expiryIn } from "../../../messages/many_writes.ts";
import type { Keyspace } from "../../../placement/keyspace.ts";
import { versionName } from "../../../protocol/version_name.ts";
import type { Origin } from "../../../versions/version.ts";
import type { ChangeBatch } from "../../watch/history.ts";
import type { KeptChange } from "../../watch/kept_change.ts";
import { commandChars } from "./log_record.ts";

export class BatchChanges implements ChangeBatch {
  readonly count: number;
  readonly chars: number;
  readonly #keyspace: Keyspace;
  readonly #command: PutManyCommand;
  readonly #origin: Origin;

  constructor(keyspace: Keyspace, command: PutManyCommand, origin: Origin) {
    this.count = command.keys.length;
    this.chars = commandChars(command);
    this.#keyspace = keyspace;
    this.#command = command;
    this.#origin = origin;
  }

  list(revision: number): KeptChange[] {
    const { keys, values, stamp } = this.#command;
    const origin = this.#origin;
    const lasting = versionName({ stamp, origin });
    return keys.flatMap((key, at) => {
      const parsed = this.#keyspace.parseKey(key);
      if (!parsed.ok) return [];
      const expires = expiryIn(this.#command, at);
      const version = expires === undefined ? lasting : versionName({ stamp, origin, expires });
      return { revision, storeKey: this.#keyspace.storeKey(parsed.value), state: { value: values[at], version } };
    });
  }
}
