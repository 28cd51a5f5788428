/** Makes, moves and removes the secret of a local cluster. `secretFileIn` finds it. @module */
import { join } from "@std/path";
import { attempt } from "../../base/attempt.ts";
import { realFile, SECRET_FILE, SECRET_POINTER, secretFileIn } from "../../config/file/local_record.ts";
import { isOfTest } from "../../config/file/state_directory.ts";
import { isAbsent } from "../../host/disk_error.ts";
import { makeSecretFolder, randomName, replaceFile } from "../../host/private_files.ts";
import { tellsAccountsApart } from "../../host/socket_owners.ts";
import { type ClusterSetup, startsInsecure } from "./data_directory.ts";
import { ignoreMissing } from "./os_process.ts";

/** Whether the start must make a secret: `--private` asks for one, or nothing else would keep other accounts out. */
export function needsSecret(setup: ClusterSetup): boolean {
  if (setup.config.secret !== undefined) return false;
  return setup.isPrivate || (!startsInsecure(setup) && !tellsAccountsApart());
}

/** Brings the secret of the record in `directory` up to date, before a start of the whole cluster. */
export function updateSecret(directory: string, setup: ClusterSetup): void {
  const { config, configFile, isInsecure } = setup;
  const inPlace = join(directory, SECRET_FILE);
  const pointer = join(directory, SECRET_POINTER);
  const present = secretFileIn(directory);
  if (isInsecure) {
    // Give the secret up, which an earlier start may have made unasked.
    for (const path of [present, pointer]) ignoreMissing(() => Deno.removeSync(path));
    return;
  }
  // Keep a user's secret out of root's state directory, where the user could not read it.
  const staysInPlace = isOfTest(realFile(configFile)) || setup.isRootVisiting;
  const store = (text: string): void => {
    if (staysInPlace) return replaceFile(inPlace, text, 0o600);
    const path = join(makeSecretFolder("secrets", { isOfTest: false }), randomName());
    replaceFile(path, text, 0o600);
    replaceFile(pointer, `${path}\n`, 0o644);
    ignoreMissing(() => Deno.removeSync(inPlace));
  };
  // Move a secret that an earlier release has kept in the project.
  if (!staysInPlace && !isAbsent(inPlace)) return store(Deno.readTextFileSync(inPlace));
  // Replace a secret that was lost with its directory, as when a container is rebuilt. The cluster stays private.
  const isLost = present !== inPlace && attempt(() => Deno.statSync(present)) === undefined;
  if (config.secret === undefined && (needsSecret(setup) || isLost)) {
    store(`${crypto.getRandomValues(new Uint8Array(24)).toHex()}\n`);
  }
}
