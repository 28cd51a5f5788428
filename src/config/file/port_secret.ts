/**
 * Finds the secret with which the programs of this account reach its private local replica at an address.
 *
 * That is not the cluster's secret. Each replica draws a *port secret* when it starts, and no other replica accepts
 * it. So the secret is worthless to another account that listens on the port after a crash. `quartet.py` reads the
 * same files, and so does `curl -H @FILE`.
 * @module
 */
import { join } from "@std/path";
import { type HostAndPort, isLoopback } from "../cluster.ts";
import {
  ifReadable,
  isPrivateDirectory,
  stateDirectory,
  temporaryStateDirectory,
} from "./state_directory.ts";

export const PORTS_FOLDER = "ports";
export const HEADER_START = "Authorization: Bearer ";

export interface PortSecret {
  readonly secret: string;
  readonly file: string;
  /** The IP address of the replica. Send the secret to no other, because `localhost` names two. */
  readonly host: string;
}

export function portFileName({ host, port }: HostAndPort): string {
  return `${host.replaceAll(":", "_")}-${port}`;
}

/** The files that may have the port secret of an IP address and port. */
export function portFiles(place: HostAndPort): string[] {
  const temporary = temporaryStateDirectory();
  const roots = [stateDirectory(), isPrivateDirectory(temporary) ? temporary : undefined];
  return roots.flatMap((root) => root === undefined ? [] : [join(root, PORTS_FOLDER, portFileName(place))]);
}

export function findPortSecret({ host: name, port }: HostAndPort): PortSecret | undefined {
  if (!isLoopback(name)) return undefined;
  for (const host of name.toLowerCase() === "localhost" ? ["127.0.0.1", "::1"] : [name]) {
    for (const file of portFiles({ host, port })) {
      const text = ifReadable(file, () => Deno.readTextFileSync(file));
      if (text?.startsWith(HEADER_START)) {
        return { secret: text.slice(HEADER_START.length).trim(), file, host };
      }
    }
  }
  return undefined;
}
