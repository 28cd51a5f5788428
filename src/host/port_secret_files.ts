/** Writes the files that `config/file/port_secret.ts` reads. @module */
import { join } from "@std/path";
import { attempt } from "../base/attempt.ts";
import type { ClusterConfig, HostAndPort } from "../config/cluster.ts";
import { HEADER_START, portFileName, portFiles, PORTS_FOLDER } from "../config/file/port_secret.ts";
import { isOfTest } from "../config/file/state_directory.ts";
import type { Log } from "../ports.ts";
import { drawNonce } from "../transport/secret_proof.ts";
import { reasonOf } from "./disk_error.ts";
import { makeSecretFolder, replaceFile } from "./private_files.ts";

/** The port secret of one host. */
export class PortSecretFiles {
  readonly secret = drawNonce();
  readonly #text = `${HEADER_START}${this.secret}\n`;
  readonly #paths: string[] = [];

  private constructor(readonly clusterFile: string, readonly log: Log) {}

  /** Returns undefined unless quartet has made the secret of this cluster. */
  static of({ local }: ClusterConfig, log: Log): PortSecretFiles | undefined {
    return local?.isPrivate && local.mark ? new PortSecretFiles(local.mark.file, log) : undefined;
  }

  /** Requires: the host listens on this IP address. Otherwise a client could send the secret to another account. */
  publish(place: HostAndPort): void {
    try {
      const folder = makeSecretFolder(PORTS_FOLDER, { isOfTest: isOfTest(this.clusterFile) });
      // Remove what a crash has left, because a client takes the first file that it finds.
      for (const stale of portFiles(place)) attempt(() => Deno.removeSync(stale));
      const path = join(folder, portFileName(place));
      replaceFile(path, this.#text, 0o600);
      this.#paths.push(path);
    } catch (cause) {
      this.log.write("warn", "only programs that read the cluster file will find the secret", {
        reason: reasonOf(cause),
      });
    }
  }

  /** Removes the files, except those that a later replica on the same port has replaced. */
  withdraw(): void {
    for (const path of this.#paths.splice(0)) {
      if (attempt(() => Deno.readTextFileSync(path)) === this.#text) attempt(() => Deno.removeSync(path));
    }
  }
}
