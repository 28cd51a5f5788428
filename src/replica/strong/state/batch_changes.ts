/** The changes of a `put_many` or `delete_many`, which become objects only if a watch wants them. @module */
import type { DeleteManyCommand, PutManyCommand } from "../../../messages/command.ts";
import { columnsOf, expiryIn, sizeOf } from "../../../messages/many_writes.ts";
import type { Keyspace } from "../../../placement/keyspace.ts";
import { versionName } from "../../../protocol/version_name.ts";
import type { Origin } from "../../../versions/version.ts";
import type { ChangeBatch } from "../../watch/history.ts";

export class BatchChanges implements ChangeBatch {
  readonly count: number;
  readonly chars: number;
  readonly #keyspace: Keyspace;
  readonly #command: PutManyCommand | DeleteManyCommand;
  readonly #origin: Origin;

  constructor(keyspace: Keyspace, command: PutManyCommand | DeleteManyCommand, origin: Origin) {
    const { count, chars } = sizeOf(command);
    this.count = count;
    this.chars = chars;
    this.#keyspace = keyspace;
    this.#command = command;
    this.#origin = origin;
  }

  list(revision: number): ReturnType<ChangeBatch["list"]> {
    const { keys, values } = columnsOf(this.#command);
    const { stamp } = this.#command;
    const origin = this.#origin;
    const lasting = versionName({ stamp, origin });
    return keys.flatMap((key, at) => {
      const parsed = this.#keyspace.parseKey(key);
      if (!parsed.ok) return [];
      const expires = expiryIn(this.#command, at);
      const version = expires === undefined ? lasting : versionName({ stamp, origin, expires });
      return {
        revision,
        position: at + 1,
        storeKey: this.#keyspace.storeKey(parsed.value),
        state: { value: values[at], version },
      };
    });
  }
}
