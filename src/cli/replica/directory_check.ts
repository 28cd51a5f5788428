/**
 * Checks a data directory without changing its files. The check covers the owner, the mode, the lock, the
 * content, the free disk space, and whether the directory can be written and synced.
 * @module
 */
import { dirname, join } from "@std/path";
import { attempt } from "../../base/attempt.ts";
import type { ClusterConfig } from "../../config/cluster.ts";
import { retryIfBusy } from "../../host/busy_file.ts";
import { DenoDisk } from "../../host/deno_disk.ts";
import { codeOf, isDiskFull, isWriteRefused, reasonOf, writeRefusedMend } from "../../host/disk_error.ts";
import { diskRoom } from "../../host/machine_gauge.ts";
import {
  type ConfigurationStart,
  startKeysProblem,
} from "../../replica/configuration/configuration_start.ts";
import { mergeOf } from "../../replica/merge.ts";
import { checkpointName, checkpointNumbers } from "../../storage/recovery/checkpoint.ts";
import { CorruptionError } from "../../storage/corruption.ts";
import { checkOwner, DirectoryError, IDENTITY_FILES, LOCK_FILE } from "../../storage/identity.ts";
import { readStore } from "../../storage/recovery/inspection.ts";
import { modeAdvice, replicaAccount } from "../../config/file/mode_advice.ts";
import { isOpenToOthers, modeText } from "../../config/file/secret.ts";
import { bytesText } from "../../view/machines.ts";
import { causeAndFix, FAIL_EXIT, failing, type Finding, fine, type Topic, warning } from "./finding.ts";

/** The number of log segments that a replica needs space for: the current one and the next. */
const SEGMENTS_NEEDED = 2;

const OTHER_DIRECTORY = "or choose another directory with --data DIR";

/** Findings about a directory. */
export interface DirectoryCheck {
  readonly findings: readonly Finding[];
  /** Whether a running replica has locked the directory. */
  readonly isInUse: boolean;
}

/** Checks the data directory of replica `id`. */
export async function checkDirectory(
  directory: string,
  config: ClusterConfig,
  id: string,
  start: ConfigurationStart | undefined,
): Promise<DirectoryCheck> {
  const { cluster, settings } = config;
  try {
    const here = await statOf(directory);
    if (here === undefined) {
      return { findings: await checkParent(directory, settings.segmentBytes), isInUse: false };
    }
    if (!here.isDirectory) {
      const text = `${directory} is not a directory`;
      return {
        findings: [failing("data", text, "choose another directory with --data DIR", FAIL_EXIT.change)],
        isInUse: false,
      };
    }
    const names = [...Deno.readDirSync(directory)].map(({ name }) => name);
    const findings = [await ownerFinding(directory, names, { cluster, id })];
    if (isOpenToOthers(here)) {
      findings.push(
        warning(
          "data",
          `other users have access to ${directory} (mode ${modeText(here)})`,
          modeAdvice(directory, here, replicaAccount(directory)),
        ),
      );
    }
    const isInUse = names.includes(LOCK_FILE) && await isLocked(join(directory, LOCK_FILE));
    if (isInUse) {
      findings.push(failing(
        "data",
        `${directory} is in use by a running replica`,
        `stop that replica, ${OTHER_DIRECTORY}`,
        FAIL_EXIT.passes,
      ));
    } else {
      // Try to open these files for writing, as the replica does at startup. The `catch` below reports any error.
      for (const name of [LOCK_FILE, ...IDENTITY_FILES].filter((each) => names.includes(each))) {
        (await Deno.open(join(directory, name), { read: true, write: true })).close();
      }
      findings.push(await writeFinding("data", directory));
      if (findings.every(({ level }) => level !== "fail")) {
        findings.push(...await contentFindings(directory, config, start));
      }
    }
    const checkpoints = checkpointNumbers(names).map(checkpointName);
    const bytes = checkpoints.reduce((sum, name) => sum + Deno.statSync(join(directory, name)).size, 0);
    findings.push(...roomFindings(directory, SEGMENTS_NEEDED * settings.segmentBytes + bytes));
    return { findings, isInUse };
  } catch (cause) {
    if (codeOf(cause) === undefined) throw cause;
    const [what, mend] = isWriteRefused(cause)
      ? ["written", writeRefusedMend(cause)]
      : ["read", "check the system log (dmesg)"];
    const text = `${directory} cannot be ${what}: ${reasonOf(cause)}`;
    const mayPass = what === "read" && attempt(() => Deno.statSync(directory).isDirectory);
    const exit = mayPass ? FAIL_EXIT.passes : FAIL_EXIT.change;
    const finding = failing("data", text, `${mend}, ${OTHER_DIRECTORY}`, exit);
    return { findings: [finding], isInUse: false };
  }
}

/** Checks that a directory is writable by creating, locking, writing, syncing and removing a temporary file. */
export async function writeFinding(topic: Topic, directory: string): Promise<Finding> {
  const path = join(directory, `quartet-check-${Deno.pid}.tmp`);
  const begin = performance.now();
  try {
    // Write a file instead of checking the mode. Why: the file system may be mounted read-only.
    const file = await Deno.open(path, { createNew: true, write: true, mode: 0o600 });
    try {
      const isExclusive = true;
      if (topic === "data") await file.tryLock(isExclusive);
      await file.write(new Uint8Array(4096));
      await file.syncData();
    } finally {
      file.close();
      await retryIfBusy(() => Deno.remove(path));
    }
    const durationMs = (performance.now() - begin).toFixed(1);
    return fine(topic, `${directory} can be written and synced (${durationMs} ms)`);
  } catch (cause) {
    const text = `${directory} cannot be written: ${reasonOf(cause)}`;
    if (isDiskFull(cause)) return failing(topic, text, "free some space", FAIL_EXIT.passes);
    const other = topic === "log" ? "or choose another file with --log FILE" : OTHER_DIRECTORY;
    return failing(topic, text, `${writeRefusedMend(cause)}, ${other}`, FAIL_EXIT.change);
  }
}

/** Checks whether the replica could create the directory at startup. */
async function checkParent(directory: string, segmentBytes: number): Promise<Finding[]> {
  let parent = dirname(directory);
  let found = await statOf(parent);
  while (found === undefined && dirname(parent) !== parent) {
    parent = dirname(parent);
    found = await statOf(parent);
  }
  if (!found?.isDirectory) {
    const text = `${directory} cannot be created: ${parent} is not a directory`;
    return [failing("data", text, "choose another directory with --data DIR", FAIL_EXIT.change)];
  }
  const write = await writeFinding("data", parent);
  if (write.level === "fail") return [{ ...write, text: `${directory} cannot be created: ${write.text}` }];
  return [
    fine("data", `${directory} does not exist; the next start creates it`),
    ...roomFindings(parent, SEGMENTS_NEEDED * segmentBytes),
  ];
}

async function ownerFinding(
  directory: string,
  names: readonly string[],
  who: { readonly cluster: string; readonly id: string },
): Promise<Finding> {
  const files = new Map<string, Uint8Array>();
  for (const name of IDENTITY_FILES) {
    if (names.includes(name)) files.set(name, await Deno.readFile(join(directory, name)));
  }
  try {
    const owner = checkOwner(files, names, who);
    if (owner === undefined) return fine("data", `${directory} is not used by a replica yet`);
    return fine(
      "data",
      `${directory} belongs to ${owner.id} of cluster ${owner.cluster}, epoch ${owner.epoch}`,
    );
  } catch (cause) {
    if (!(cause instanceof CorruptionError || cause instanceof DirectoryError)) throw cause;
    const [text, mend] = causeAndFix(cause, OTHER_DIRECTORY);
    const exit = cause instanceof CorruptionError ? FAIL_EXIT.damaged : FAIL_EXIT.change;
    return failing("data", `${directory}: ${text}`, mend, exit);
  }
}

/**
 * Reads the data as the replica does at startup, but writes nothing. Reports damage that would prevent startup, and
 * keyspaces whose configured mode, key type or `siblings` setting does not match the stored data. Requires: no other
 * process writes to the directory.
 */
async function contentFindings(
  directory: string,
  config: ClusterConfig,
  start: ConfigurationStart | undefined,
): Promise<Finding[]> {
  try {
    const disk = await DenoDisk.open(directory);
    const entries = await readStore(disk, mergeOf(config));
    const problem = startKeysProblem(entries, config, start);
    for (const table of entries.levels.all) table.close();
    if (problem === undefined) return [];
    const [text, mend] = causeAndFix(problem, OTHER_DIRECTORY);
    return [failing("data", `${directory}: ${text}`, mend, FAIL_EXIT.change)];
  } catch (cause) {
    if (!(cause instanceof CorruptionError)) throw cause;
    const [text, mend] = causeAndFix(cause, OTHER_DIRECTORY);
    return [failing("data", `${directory}: ${text}`, mend, FAIL_EXIT.damaged)];
  }
}

async function isLocked(path: string): Promise<boolean> {
  using file = await Deno.open(path, { read: true });
  // The lock is shared. Why: two concurrent checks must not mistake each other for a replica.
  // deno-lint-ignore no-boolean-literal-for-arguments
  return !await file.tryLock(false);
}

function roomFindings(directory: string, neededBytes: number): Finding[] {
  const room = diskRoom(directory);
  if (room === undefined) return [];
  const text = `${bytesText(room.freeBytes)} free of ${bytesText(room.bytes)}`;
  if (room.freeBytes >= neededBytes) return [fine("disk", text)];
  return [failing(
    "disk",
    `${text}, but a start needs ${bytesText(neededBytes)}`,
    `free some space, lower segment_bytes, ${OTHER_DIRECTORY}`,
    FAIL_EXIT.passes,
  )];
}

async function statOf(path: string): Promise<Deno.FileInfo | undefined> {
  try {
    return await Deno.stat(path);
  } catch (cause) {
    if (cause instanceof Deno.errors.NotFound || cause instanceof Deno.errors.NotADirectory) return undefined;
    throw cause;
  }
}
