/**
 * The way out of a failure or a problem, as data. The simulated operator follows nothing else, and so tests it.
 * @module
 */
import { list, record, type Shape, text, word } from "./shape.ts";

/** See `REMEDY` for the fields. The type is written out because the package's declarations are not inferred. */
export interface Remedy {
  readonly text: string;
  readonly command: string;
  readonly on?: readonly string[];
  readonly if_lost?: string;
  readonly loses?: string;
}

export const REMEDY: Shape<Remedy> = record({
  text: text("what the command does"),
  command: text("the command; words in capitals are for you to fill in"),
  "on?": list(
    word(),
    "the replicas on whose machines it runs; absent if any machine will do",
  ),
  "if_lost?": word("the remedy is right only if the machine of this replica never returns"),
  "loses?": text("the data that is given up"),
});

/** Starts replicas once with these flags. */
export function startWith(on: readonly string[], flags: string, text: string): Remedy {
  return { text, command: `quartet replica --id ${on.length === 1 ? on[0] : "ID"} ${flags}`.trimEnd(), on };
}

export function rebuild(id: string): Remedy {
  return {
    ...startWith([id], "--rebuild", `${id} sets its directory aside, and copies its keys from the others`),
    loses: `writes that only ${id} has`,
  };
}

export function acceptLoss(id: string, keyspace: string): Remedy {
  return {
    ...startWith([id], `--accept-loss ${keyspace}`, `${keyspace} goes on from the copy of ${id}`),
    loses: `the writes to ${keyspace} that ${id} lacks`,
  };
}

/** Writes another file, because the shell would empty the cluster file, and its secret, before the client reads it. */
export function useAgreedFile(on: readonly string[]): Remedy {
  return {
    text:
      "saves the agreed configuration; add the cluster file's lines for the secret and certificates at its top, " +
      "give it mode 600, and start the replica with it in place of that file",
    command: "quartet client config > agreed.toml",
    on,
  };
}

export function stopForeign(on: readonly string[]): Remedy {
  return { text: "stops the replicas of another cluster of the same name", command: "kill PID", on };
}

/** For a change that finds no majority. */
export const FORCE: Remedy = {
  text: "makes the change without a majority, which is right only if the others are lost for good",
  command: "quartet client apply --force",
  loses: "changes and writes that only the other replicas know",
};
