/** Creates a cluster file. @module */
import { attempt } from "../../base/attempt.ts";
import { reasonOf } from "../../host/disk_error.ts";

/**
 * Creates a file with this text, or leaves no file. An empty or partial cluster file would block every later start,
 * because it is neither valid nor missing. Throws `AlreadyExists` if the path is taken, and otherwise an `Error` whose
 * message names the file.
 */
export async function createClusterFile(path: string, text: string, mode = 0o666): Promise<void> {
  let isCreated = false;
  try {
    using file = await Deno.open(path, { write: true, createNew: true, mode });
    isCreated = true;
    let rest = new TextEncoder().encode(text);
    while (rest.length > 0) rest = rest.subarray(await file.write(rest));
    // Sync the file, because a network disk may report only then that it is full.
    await file.syncData();
  } catch (cause) {
    if (cause instanceof Deno.errors.AlreadyExists) throw cause;
    if (isCreated) attempt(() => Deno.removeSync(path));
    throw new Error(`${path} cannot be written: ${reasonOf(cause)}`, { cause });
  }
}
