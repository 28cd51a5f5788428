/**
 * Remedies: the commands that fix a failure or a problem, as data. The simulator's operator acts only on remedies,
 * so simulations test that they work. Every kind of remedy is built in this file, so that
 * `tests/cluster/manual/remedies_test.ts` can require that each kind is run in a real shell.
 * @module
 */
import { KEEP_LOCAL_KEYS } from "./local_keys.ts";
import { list, record, type Shape, text, word } from "./shape.ts";

/**
 * See `REMEDY` for the fields. The type is written out, and not derived from `REMEDY`, because `deno pack` cannot infer
 * types when it generates the declarations of the npm package.
 */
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

/** Starts replicas in a way that gives up no data. */
export function startWith(on: readonly string[], flags: "" | "--restore", text: string): Remedy {
  return startOnce(on, flags, text);
}

/**
 * A remedy that starts replicas with `flags`. The command includes `--data`, because without that flag a replica
 * would begin with a new, empty directory.
 */
function startOnce(on: readonly string[], flags: string, text: string): Remedy {
  const id = on.length === 1 ? on[0] : "ID";
  return { text, command: `quartet replica --config FILE --id ${id} --data DIR ${flags}`.trimEnd(), on };
}

/**
 * The flags that a remedy adds for a single start of a replica, such as ` --rebuild`, each after a space. Undefined if
 * the remedy starts no replica.
 */
export function startFlagsOf({ command }: Remedy): string | undefined {
  return /^(?:[A-Z_]+=.* )?quartet replica .*?((?: --rebuild| --restore| --accept-loss \S+)*)$/.exec(command)
    ?.[1];
}

/**
 * Replaces the generic start command in a remedy (`quartet replica --config FILE …`) with `usual`, the command with
 * which this replica is normally started. Keeps the remedy's flags, such as `--rebuild`. A remedy that starts no
 * replica is returned unchanged.
 */
export function startedBy(remedy: Remedy, usual: string): Remedy {
  const flags = startFlagsOf(remedy);
  return flags === undefined ? remedy : { ...remedy, command: usual + flags };
}

/** Extracts the assignments such as `QUARTET_SECRET=…` from a replica's start command, with a trailing space. */
export function secretsIn(usual: string): string {
  return /(?:^| )(QUARTET_(?:OLD_)?SECRET.*? )quartet replica --/.exec(usual)?.[1] ?? "";
}

/** Prefixes the command with `secrets`, the result of `secretsIn`, if the remedy starts a replica. */
export function withSecrets(remedy: Remedy, secrets: string): Remedy {
  return startFlagsOf(remedy) === undefined ? remedy : { ...remedy, command: secrets + remedy.command };
}

export function startAgain(id: string): Remedy {
  return startWith(
    [id],
    "",
    `starts ${id} as before; on a new machine with its address, an empty directory will do`,
  );
}

export function rebuild(id: string): Remedy {
  return {
    ...startOnce([id], "--rebuild", `${id} sets its directory aside, and copies its keys from the others`),
    loses: `writes that only ${id} has`,
  };
}

export function acceptLoss(id: string, keyspace: string): Remedy {
  return {
    ...startOnce([id], `--accept-loss ${keyspace}`, `${keyspace} goes on from the copy of ${id}`),
    loses: `the writes to ${keyspace} that ${id} lacks`,
  };
}

/**
 * The remedy after a start with `--rebuild` was refused because the replica may have the last copy of `keyspaces`:
 * start again, and name these keyspaces in `--accept-loss`. `accepted` lists the keyspaces that the refused command had
 * already named there, which the new command must repeat.
 */
export function giveUpLastCopy(
  id: string,
  keyspaces: readonly string[],
  accepted: readonly string[],
): Remedy {
  return {
    ...startOnce([id], `--rebuild --accept-loss ${[...accepted, ...keyspaces]}`, `${id} begins empty`),
    loses: `the keys of ${keyspaces.join(", ")} on ${id}`,
  };
}

/** Restarts a strong keyspace without any keys. This is the last resort. */
export function beginEmpty(id: string, keyspace: string): Remedy {
  return {
    ...startOnce([id], `--accept-loss ${keyspace}`, `${keyspace} begins again, empty`),
    loses: `all keys of ${keyspace}`,
  };
}

/**
 * Moves a replica to a new machine. If it has an HTTP address, the command replaces that too, because the replica
 * could not listen on the address of the lost machine.
 */
export function replaceMachine(id: string, { hasHttp }: { readonly hasHttp: boolean }): Remedy {
  return {
    text: `gives ${id} the address of a new machine, where you then start it`,
    command: `quartet client member replace ${id} ${id} HOST:PORT${
      hasHttp ? " --http HOST:HTTP_PORT" : ""
    } --yes`,
    if_lost: id,
  };
}

export function removeMachine(id: string): Remedy {
  return {
    text: `the cluster goes on without ${id}`,
    command: `quartet client member remove ${id} --gone --yes`,
    if_lost: id,
    loses: `writes that only ${id} has`,
  };
}

export function forgetMachine(id: string): Remedy {
  return {
    ...removeMachine(id),
    text: `the move stops waiting for ${id}`,
    command: `quartet client member forget ${id} --yes`,
  };
}

export function fewerCopies(leaving: readonly string[], command: string): Remedy {
  return { text: `goes on without ${leaving.join(" ")}, and with fewer copies of each key`, command };
}

export function keepFormer(former: readonly string[], command: string): Remedy {
  return { text: `cancels the move, and keeps ${former.join(" ")}`, command };
}

/**
 * Creates a dropped keyspace again from its remaining replicas. `left` lists its replicas that have left the
 * cluster.
 */
export function createFromRest(keyspace: string, left: readonly string[], command: string): Remedy {
  return {
    text: `creates ${keyspace} with what its remaining replicas have`,
    command,
    loses: `the writes to ${keyspace} that only ${left.join(" ")} had`,
  };
}

export function freeName(keyspace: string, command: string): Remedy {
  return {
    text: `frees the name ${keyspace} for an empty keyspace`,
    command,
    loses: `the keys of ${keyspace}`,
  };
}

/**
 * Replaces a replica's cluster file with the agreed configuration. The command writes to another file, because a
 * redirection to the cluster file would empty that file before the client has read the secret from it.
 */
export function useAgreedFile(on: readonly string[]): Remedy {
  return {
    text: `saves the agreed configuration; ${KEEP_LOCAL_KEYS}; ` +
      "then copy it over the cluster file of the replica, and start the replica",
    command: "quartet client config > agreed.toml",
    on,
  };
}

/**
 * Replaces a client's cluster file that lists `strangers`, which are not members of the cluster. The file matters
 * because the client takes the members from it until the configuration has been changed for the first time.
 */
export function updateClientFile(strangers: readonly string[]): Remedy {
  return {
    text: `saves the agreed configuration, which has no ${strangers.join(" ")}; ${KEEP_LOCAL_KEYS}; ` +
      "then copy it over the cluster file of this client",
    command: useAgreedFile([]).command,
  };
}

export function stopForeign(on: readonly string[]): Remedy {
  return { text: "stops the replicas of another cluster of the same name", command: "kill PID", on };
}

/** The remedy for a change of the configuration that cannot reach a majority. */
export const FORCE: Remedy = {
  text: "makes the change without a majority, which is right only if the others are lost for good",
  command: "quartet client apply --force",
  loses: "changes and writes that only the other replicas know",
};

export const PREFER_TLS: Remedy = {
  text: "allows connections without TLS",
  command: "quartet client setting tls preferred",
};

export const SHOW_STATUS: Remedy = {
  text: "shows how the keyspace can go on",
  command: "quartet client status",
};
