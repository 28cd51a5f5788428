/**
 * The text printed after a local cluster has started: commands to try, its addresses, and who has access to it.
 *
 * @module
 */
import { join } from "@std/path";
import { placeText } from "../../config/cluster.ts";
import { findRecord, SECRET_FILE } from "../../config/file/local_record.ts";
import { admissionNote } from "../../host/admission.ts";
import { WIRE_PORT } from "../cluster/new_file.ts";
import type { Claim } from "./claim.ts";
import { type ClusterSetup, startsInsecure } from "./data_directory.ts";
import { isListingCostly } from "./os_process.ts";
import { portHolderText } from "./other_cluster.ts";
import { placesOf } from "./ports.ts";
import { typedPath } from "./program.ts";

export async function nextSteps(claim: Claim): Promise<string[]> {
  const { config, clientCommand } = claim.setup;
  const place = config.members.find(({ id, http }) => http !== undefined && !claim.removed.includes(id))
    ?.http;
  const scheme = config.settings.tls === "required" ? "https" : "http";
  return [
    `  ${clientCommand} put 7 hello\n  ${clientCommand} get 7\n`,
    ...await portWarning(claim),
    ...place === undefined ? [] : [`${scheme}://${placeText(place)}/ shows the cluster in a browser.`],
    ...accessLines(claim.setup),
  ];
}

async function portWarning({ left, setup }: Claim): Promise<string[]> {
  const { config, configFile, isGenerated, bareCommand } = setup;
  const own = placesOf(config.members.slice(0, 1));
  // Also warn if only an earlier start has moved the ports. That start has written the new ports into the generated
  // cluster file, so the cluster is still not on its usual ports.
  const isAway = isGenerated && own[0]!.port !== WIRE_PORT;
  if (left.length === 0 && !isAway) return [];
  const usual = left.length === 0 ? [`127.0.0.1:${WIRE_PORT}`] : left.map(placeText);
  const skipsSearch = left.length === 0 && isListingCostly();
  const holder = skipsSearch ? undefined : await portHolderText(usual, { configFile, typed: bareCommand });
  return [
    `warning: this cluster has other ports, because its usual ones were taken. Fixed addresses such as ${
      usual[0]
    },\n` +
    `in the README or in a program, may now reach somebody else; use ${own.map(placeText).join(" and ")}.`,
    ...holder === undefined ? [] : [holder],
  ];
}

/**
 * The file with the secret that `--private` has generated; undefined if the cluster has no secret or a different
 * one.
 */
export function privateSecretFile({ config, configFile }: ClusterSetup): string | undefined {
  const directory = findRecord(configFile)?.directory;
  return directory && config.secretFile === join(directory, SECRET_FILE) ? config.secretFile : undefined;
}

function accessLines(setup: ClusterSetup): string[] {
  const note = admissionNote(setup.config, { isInsecure: startsInsecure(setup) });
  if (note !== undefined) return [`${note.text[0]!.toUpperCase()}${note.text.slice(1)}.`];
  const file = privateSecretFile(setup);
  return file === undefined
    ? []
    : [`The cluster is private. The browser asks for the secret in ${typedPath(file)}`];
}
