/** Writes a file under a temporary name, and renames it atomically when it is complete. @module */
import { dirname } from "@std/path";
import { retryIfBusySync } from "../../host/busy_file.ts";
import { syncDirectory } from "../../host/deno_disk.ts";
import { isAbsent, isMissing, reasonOf } from "../../host/disk_error.ts";
import { InputError } from "./text.ts";

const SUFFIX = ".partial";

/** A draft cannot be written, for example because the disk is full. */
export class DraftError extends Error {
  override readonly name = "DraftError";
}

export class Draft implements Disposable {
  readonly file: Deno.FsFile;
  /** The name that `publish` gives the file. */
  target: string;
  readonly #name: string;
  /** The temporary path of the file; undefined once the file has been renamed or unlinked. */
  #path: string | undefined;
  #size = 0;

  private constructor(file: Deno.FsFile, path: string) {
    this.file = file;
    this.target = path.slice(0, -SUFFIX.length);
    this.#name = this.#path = path;
  }

  /**
   * Creates and locks a draft that will replace `target`. Its name is always `TARGET.partial`, so a draft left by a
   * crash is reused.
   */
  static for(target: string): Draft {
    const path = resolved(target) + SUFFIX;
    const file = attempt(
      path,
      () => Deno.openSync(path, { read: true, write: true, create: true, mode: 0o600 }),
      `create the directory ${dirname(path)}, or choose another one`,
    );
    // Compare the inodes after locking. Another process may have published the file between our open and our lock,
    // and we would then overwrite its finished file.
    // deno-lint-ignore no-boolean-literal-for-arguments
    if (!attempt(path, () => file.tryLockSync(true)) || file.statSync().ino !== statOf(path)?.ino) {
      file.close();
      throw new InputError(`another process is writing ${path}`);
    }
    const draft = new Draft(file, path);
    draft.truncate(0);
    return draft;
  }

  /** A draft in the directory for temporary files. */
  static temporary(): Draft {
    const path = attempt(
      "a temporary file (TMPDIR)",
      () => Deno.makeTempFileSync({ prefix: "quartet-" }),
      "the directory for temporary files is missing: set TMPDIR to one that exists",
    );
    const draft = new Draft(Deno.openSync(path, { read: true, write: true }), path);
    if (Deno.build.os !== "windows") draft.#remove();
    return draft;
  }

  get size(): number {
    return this.#size;
  }

  append(bytes: Uint8Array): void {
    attempt(this.#name, () => {
      this.file.seekSync(this.#size, Deno.SeekMode.Start);
      for (let at = 0; at < bytes.length;) at += this.file.writeSync(bytes.subarray(at));
    });
    this.#size += bytes.length;
  }

  truncate(size: number): void {
    attempt(this.#name, () => this.file.truncateSync(size));
    this.#size = size;
  }

  /** Durably keeps the file that this draft will replace under the name `path`, which must not exist yet. */
  async keepTargetAs(path: string): Promise<void> {
    // Sync the draft first. A full disk may be reported only by the sync, and no file should have been renamed by
    // then.
    attempt(this.#name, () => this.file.syncSync());
    try {
      Deno.linkSync(this.target, path);
    } catch {
      // Fall back to a rename, because some file systems have no hard links. The target is then missing until
      // `publish`.
      attempt(path, () => retryIfBusySync(() => Deno.renameSync(this.target, path)));
    }
    await syncDirectory(dirname(path)).catch((cause) => fail(path, cause));
  }

  /** Gives the file its final name, durably. Requires: it was made by `for`. */
  async publish(): Promise<void> {
    const { target } = this;
    attempt(target, () => {
      this.file.syncSync();
      retryIfBusySync(() => Deno.renameSync(this.#name, target));
    });
    this.#path = undefined;
    await syncDirectory(dirname(target)).catch((cause) => fail(target, cause));
  }

  [Symbol.dispose](): void {
    this.#remove();
    this.file.close();
  }

  #remove(): void {
    const path = this.#path;
    if (path !== undefined && !isAbsent(path)) retryIfBusySync(() => Deno.removeSync(path));
    this.#path = undefined;
  }
}

/**
 * Resolves symbolic links, so that `publish` replaces the file that a link points to, and not the link. Throws
 * `InputError` if the target is not a regular file, because the rename must not replace a device or a pipe.
 */
function resolved(target: string): string {
  const found = statOf(target);
  if (found === undefined) return target;
  if (found.isFile) return Deno.realPathSync(target);
  throw new InputError(
    found.isDirectory ? "this is a directory; name a file" : "this is no regular file; - writes to stdout",
  );
}

/**
 * The metadata of a file; undefined if the file is missing. Any other error throws `DraftError`, because the caller
 * would otherwise overwrite a file that it could not check.
 */
export function statOf(path: string): Deno.FileInfo | undefined {
  try {
    return Deno.statSync(path);
  } catch (cause) {
    return isMissing(cause) ? undefined : fail(path, cause);
  }
}

/** Throws `DraftError` if the action fails. `ifMissing` is the advice for a directory that does not exist. */
export function attempt<T>(name: string, action: () => T, ifMissing?: string): T {
  try {
    return action();
  } catch (cause) {
    fail(name, cause, cause instanceof Deno.errors.NotFound ? ifMissing : undefined);
  }
}

function fail(name: string, cause: unknown, advice?: string): never {
  throw new DraftError(`${name} cannot be written: ${reasonOf(cause)}${advice ? `; ${advice}` : ""}`, {
    cause,
  });
}
