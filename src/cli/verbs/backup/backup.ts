/** `backup`: copies a running cluster into a file, and verifies such files. @module */
import { leftOut, leftOutLines } from "../../../backup/files/coverage.ts";
import {
  BackupWriter,
  type Contents,
  looksLikeBackup,
  verifyBackup,
} from "../../../backup/files/backup_file.ts";
import { Draft } from "../../../backup/files/draft.ts";
import {
  removeSuperseded,
  type SetAside,
  setAside,
  setAsideIfOtherCluster,
  setAsideIfUnknownCluster,
  setAsideInDoubt,
} from "../../../backup/files/replacement.ts";
import { InputError } from "../../../backup/files/text.ts";
import { QUARTET_VERSION } from "../../../base/quartet_version.ts";
import { kindOf } from "../../../placement/key_kinds.ts";
import { ERRORS } from "../../../protocol/error_codes.ts";
import type { Failure } from "../../../protocol/failure.ts";
import { type Arguments, refuseRepeatedList, UsageError, wordCountError } from "../../text/arguments.ts";
import type { Output } from "../../text/output.ts";
import { printable } from "../../../base/printable.ts";
import type { Progress } from "../../text/progress.ts";
import { failureObject } from "../../text/receipt.ts";
import { defineVerb, WORD } from "../../text/syntax.ts";
import { formatTable } from "../../text/table.ts";
import type { Action, Verb } from "../../text/verb.ts";
import { bytesText } from "../../../view/machines.ts";
import { inputChunks, openInput, REPLACE_FILE_FLAG, replacedBytes, writeOutput } from "./job_files.ts";
import { type Job, keysText, reportingErrors, runJob } from "./job.ts";
import { saveKeyspaces, type Shortfall, shortfallError } from "./save_keyspaces.ts";
import { savedAccess } from "./saved_tokens.ts";

const IN_DOUBT: Failure = {
  code: "malformed_request",
  message:
    "this backup is intact, but in doubt, because the command that made it could not read everything; " +
    "restore and backup verify accept it with --allow-doubt",
};

export const BACKUP: Verb = defineVerb({
  name: "backup",
  words: "[verify] FILE",
  summary: "copies the running cluster into a file, or verifies one",
  details:
    `Saves all keyspaces, or those in --keyspace A,B, and the configuration without the secret. With the secret, it also saves
the names, rights and hashes of the tokens. A strong keyspace is read at one point of its log. An eventual one has every
write that was acknowledged before the backup began, which takes all its replicas.
While other clients are busy, backup and export slow down; a token needs the right monitor for that.

If a replica is still away after --timeout (30s), or a token cannot read a keyspace, the command saves what it can read
as FILE.new-N, marks that file as in doubt, and fails. Every exit code but 0 is an alarm.

FILE is replaced only by a backup that is complete, verified and synced. If it has much more than the new one, both are
kept: the old one as FILE.kept-N, or, if the new one leaves out a keyspace or may be incomplete, the new one as FILE.new-N,
with exit code 2. The latter also happens if the client had to look for a cluster, and FILE is a backup of another one.
If you have named the cluster, the backup of another one becomes FILE.kept-N.

"Much more" means that a keyspace has lost over half of its keys. If the new backup may be incomplete, a tenth is enough,
and so is an earlier point in the log of a strong keyspace. Keys with a TTL do not count. Nor does a loss of up to ten
keys, unless the whole backup has lost over half. Further files are numbered, and the first of each series is never deleted.

A FILE of - is stdout, needs room in TMPDIR, and gets no backup that is in doubt. backup verify reads a whole file and shows
what it contains and leaves out; it needs no cluster. It exits with 2 if the file is damaged, or if it is marked as in doubt
and you do not add --allow-doubt. quartet help backup has more.

EXAMPLES
  quartet client backup lab.ndjson.gz
  quartet client backup lab.ndjson.gz --timeout 10m --allow-doubt
  quartet client backup verify lab.ndjson.gz
  zcat lab.ndjson.gz | grep '"key":"user:7"'`,
  operands: { path: WORD },
  flags: {
    "allow-doubt": { help: "succeed although replicas are away; the file records what may be missing" },
    ...REPLACE_FILE_FLAG,
  },
  isOfShell: true,
  prepare({ path }, { "allow-doubt": acceptsDoubt, replace }, given): Action {
    refuseRepeatedList(given, "keyspace");
    return (call) => {
      if (path === "-" && (call.output.isJson || Deno.stdout.isTerminal())) {
        throw new UsageError("a backup to - needs stdout for itself: use a pipe, and leave out --json");
      }
      return runJob(call, path, (job) => backUp(job, path, { acceptsDoubt, replace }));
    };
  },
  runAlone({ words, flags }: Arguments, output: Output): Promise<number> | undefined {
    const [word, path, ...rest] = words;
    if (word !== "verify") return undefined;
    if (path === undefined || rest.length > 0) {
      throw wordCountError({ name: "backup verify", words: "FILE" }, words.slice(1));
    }
    const foreign = ["keyspace", "replace"].find((flag) => flags.has(flag));
    if (foreign !== undefined) {
      throw new UsageError(`backup verify checks the whole file, and takes no --${foreign}`);
    }
    return verify(path, output, { acceptsDoubt: flags.has("allow-doubt") });
  },
});

/** Runs `backup verify`, and returns the exit code. Like `restore`, it refuses a file that is marked as in doubt. */
async function verify(
  path: string,
  output: Output,
  { acceptsDoubt }: { readonly acceptsDoubt: boolean },
): Promise<number> {
  let isRefused = false;
  const code = await reportingErrors(output, path, async (progress) => {
    using backup = await openBackup(path, progress);
    const { contents, contents: { head, config } } = backup;
    progress.clear();
    isRefused = contents.isInDoubt && !acceptsDoubt;
    if (output.isJson) {
      return output.json({
        ...isRefused ? failureObject(IN_DOUBT) : { ok: true },
        ...contentsObject(contents),
      });
    }
    for (const line of contentsLines(contents)) output.line(printable(line));
    if (isRefused) throw new InputError(IN_DOUBT.message);
    const about = `cluster ${config.cluster}, made ${head.created} by quartet ${head.version}`;
    output.note(`${output.paintErr.green("ok")}  the backup is ${stateText(contents)}: ${printable(about)}`);
  });
  return isRefused ? ERRORS[IN_DOUBT.code].exit : code;
}

async function backUp(
  job: Job,
  path: string,
  { acceptsDoubt, replace }: { readonly acceptsDoubt: boolean; readonly replace: boolean },
): Promise<void> {
  const keyspaces = (namesIn(job.call.keyspace) ?? [...job.config.keyspaces.keys()]).map((name) =>
    job.keyspace(name)
  );
  if (await isBackup(path) === false) {
    throw new InputError("this file exists, and is no backup; remove it, or choose another name");
  }
  const { contents, bytes, aside, shortfalls } = await writeOutput(job, path, async (draft) => {
    const created = new Date(job.cluster.wallMs()).toISOString();
    const writer = new BackupWriter(draft, {
      created,
      version: QUARTET_VERSION,
      configuration: job.agreed.content,
      hidden_keyspaces: job.hiddenKeyspaces,
      provenance: job.provenance,
      ...await savedAccess(job),
    });
    const shortfalls = await saveKeyspaces(job, writer, { keyspaces, acceptsDoubt });
    const isInDoubt = shortfalls.length > 0;
    // Write nothing to stdout, because whatever reads it may put it in the place of a good backup.
    if (isInDoubt && path === "-") throw shortfallError("no backup was made", shortfalls);
    await job.checkSameCluster();
    writer.end({ isInDoubt });
    const contents = await verified(draft.file, job.progress);
    const result = { contents, bytes: draft.size, shortfalls };
    if (isInDoubt) return { ...result, aside: await setAsideInDoubt(draft) };
    const isCompared = !replace || job.call.isGuessed;
    using old = isCompared && replacedBytes(path) > 0 ? await openInput(path) : undefined;
    // If the client has found the cluster by itself, keep an existing backup of another cluster even with --replace.
    // With that flag the user only agrees to a smaller backup, and not to a backup of a cluster that the user has not
    // named.
    let aside = old && job.call.isGuessed ? await setAsideIfOtherCluster(old, draft, contents) : undefined;
    if (old && !replace) {
      aside ??= await setAside(old, draft, contents);
      // Keep the backup of another cluster, but do not fail. Otherwise every nightly backup would fail after a cluster
      // was rebuilt, because it has a new identity.
      aside ??= await setAsideIfOtherCluster(old, draft, contents, { isAlarm: false });
    }
    if (old && job.call.isGuessed) aside ??= await setAsideIfUnknownCluster(old, draft, contents);
    return { ...result, aside };
  });
  if (aside !== undefined) await finishSetAside(job, aside, shortfalls);
  const lines = contentsLines(contents);
  if (path === "-") { for (const line of lines) job.note(line); }
  const count = contents.keyspaces.reduce((sum, { keys }) => sum + keys, 0);
  const receipt = `${keysText(count)} in ${path === "-" ? "the backup" : path}, ${bytesText(bytes)}`;
  job.report(
    { file: path, file_bytes: bytes, kept_file: aside?.path, ...contentsObject(contents) },
    path === "-" ? [] : lines,
    receipt,
  );
}

/**
 * Ends a run that has kept both the old and the new backup, one of them under a numbered name (see `SetAside`). Removes
 * earlier numbered files that are superseded, and says where the two backups are. If the new backup is the one with the
 * numbered name, throws, so that the command fails.
 */
async function finishSetAside(job: Job, aside: SetAside, shortfalls: readonly Shortfall[]): Promise<void> {
  const { loss, isAlarm, path } = aside;
  for (const removed of await removeSuperseded(aside)) {
    job.note(`removed ${removed}; ${path} takes its place`);
  }
  if (shortfalls.length > 0) {
    throw shortfallError(`the backup is in doubt, and was saved as ${path}`, shortfalls);
  }
  if (isAlarm) {
    const advice = aside.isOfOtherCluster
      ? "name the cluster that you mean with --config FILE or --connect HOST:PORT"
      : "if the loss is intended, run the command once with --replace";
    throw new InputError(
      `this file was not replaced, because it has ${
        printable(loss)
      }. The new backup is in ${path}; ${advice}`,
    );
  }
  job.note(`warning: the previous file is kept as ${path}, because it has ${printable(loss)}`);
}

/** The names in `--keyspace A,B`. */
export function namesIn(flag: string | undefined): string[] | undefined {
  return flag === undefined ? undefined : [...new Set(flag.split(",").map((name) => name.trim()))];
}

/** Whether a file that would be replaced is a backup; undefined if it has no content to lose. */
export async function isBackup(path: string): Promise<boolean | undefined> {
  if (replacedBytes(path) === 0) return undefined;
  using file = await openInput(path);
  return await looksLikeBackup(file);
}

/** A backup that has been verified. */
export interface OpenBackup extends Disposable {
  readonly file: Deno.FsFile;
  readonly contents: Contents;
}

/** Opens and verifies a backup. Stdin and other pipes are copied first. Throws `InputError`. */
export async function openBackup(path: string, progress: Progress): Promise<OpenBackup> {
  const isFile = path !== "-" && await Deno.stat(path).then(({ isFile }) => isFile, () => true);
  const owner = isFile ? await openInput(path) : Draft.temporary();
  const close = (): void => owner[Symbol.dispose]();
  try {
    if (owner instanceof Draft) { for await (const chunk of inputChunks(path)) owner.append(chunk); }
    const file = owner instanceof Draft ? owner.file : owner;
    return { file, contents: await verified(file, progress), [Symbol.dispose]: close };
  } catch (error) {
    close();
    throw error;
  }
}

/** Opens and verifies a backup that a flag names. Throws `UsageError`. */
export function openOtherBackup(path: string, progress: Progress): Promise<OpenBackup> {
  return openBackup(path, progress).finally(() => progress.clear()).catch((error) => {
    throw error instanceof InputError ? new UsageError(`${path}: ${error.message}`) : error;
  });
}

/** Verifies a backup that a flag names. Throws `UsageError`. */
export async function contentsOf(path: string, progress: Progress): Promise<Contents> {
  using backup = await openOtherBackup(path, progress);
  return backup.contents;
}

function verified(file: Deno.FsFile, progress: Progress): Promise<Contents> {
  return verifyBackup(file, progress.begin({ title: "verify", unit: "bytes", total: file.statSync().size }));
}

/** What `backup verify` says of a file that is not damaged. */
function stateText(contents: Contents): string {
  const mayLackWrites = contents.keyspaces.some(({ doubt }) => doubt !== undefined);
  if (contents.isInDoubt || mayLackWrites) return "intact, but in doubt";
  return leftOutLines(contents).length > 0 ? "intact, but covers only these keyspaces" : "intact";
}

function keyspaceRows(
  { keyspaces, config, measured }: Contents,
): (Contents["keyspaces"][0] & { kind: string; bytes: number })[] {
  return keyspaces.map((saved) => ({
    ...saved,
    kind: kindOf(config.keyspaces.get(saved.name)!),
    bytes: measured.get(saved.name)?.bytes ?? 0,
  }));
}

function contentsObject(contents: Contents): Record<string, unknown> {
  const {
    head: { quartet_backup: format, created, version, hidden_keyspaces, tokens },
    config: { cluster },
    sha256,
  } = contents;
  return {
    format,
    created,
    version,
    cluster,
    keyspaces: keyspaceRows(contents),
    left_out: leftOut(contents),
    hidden_keyspaces,
    tokens: tokens && Object.keys(tokens),
    ...contents.isInDoubt && { in_doubt: true },
    sha256,
  };
}

function contentsLines(contents: Contents): string[] {
  const rows = keyspaceRows(contents);
  const tokens = Object.keys(contents.head.tokens ?? {});
  return [
    ...formatTable([
      ["keyspace", "kind", "keys", "values", "log index"],
      ...rows.map((
        { name, kind, keys, bytes, index },
      ) => [name, kind, String(keys), bytesText(bytes), String(index ?? "")]),
    ]),
    ...rows.flatMap(({ name, doubt }) => doubt === undefined ? [] : [`doubt: ${name} ${doubt}`]),
    ...leftOutLines(contents),
    ...tokens.length > 0 ? [`tokens: ${tokens.join(" ")}`] : [],
  ];
}
