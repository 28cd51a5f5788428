/** Converts the replica names that users type to replica ids. @module */
import { idOf } from "../../start/view_start.ts";

/**
 * Converts an address such as `127.0.0.1:8082` to the replica id that encodes it, `127-000-000-001_08082`. Members have
 * such ids in a cluster without a cluster file. Any other word is returned unchanged.
 */
export function typedId(word: string): string {
  const [, host, port] = /^([^:]+):(\d{1,5})$/.exec(word) ?? [];
  return host === undefined ? word : idOf({ host: host.toLowerCase(), port: Number(port) });
}

/** The replica that a flag names, if it is given. */
export function idInFlag(flags: ReadonlyMap<string, string>, name: string): string | undefined {
  const word = flags.get(name);
  return word === undefined ? undefined : typedId(word);
}
