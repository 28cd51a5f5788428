/** The names that people type for replicas. @module */
import { idOf } from "../../start/view_start.ts";

/** The id for a name such as `127.0.0.1:8082`, which a member of a cluster without a file has. Ids stay as they are. */
export function typedId(word: string): string {
  const [, host, port] = /^([^:]+):(\d{1,5})$/.exec(word) ?? [];
  return host === undefined ? word : idOf({ host: host.toLowerCase(), port: Number(port) });
}

/** The replica that a flag names, if it is given. */
export function idInFlag(flags: ReadonlyMap<string, string>, name: string): string | undefined {
  const word = flags.get(name);
  return word === undefined ? undefined : typedId(word);
}
