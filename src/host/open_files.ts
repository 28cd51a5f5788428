/** Derives the connection limits from the operating system's limit on open files. @module */
import { attempt } from "../base/attempt.ts";
import {
  CONNECTIONS_BEYOND_MAX,
  CONNECTIONS_MAX,
  FILES_RESERVED,
  HTTP_CONNECTIONS_MAX,
} from "../protocol/limits.ts";

/** Minimum number of client connections over the wire protocol. The same minimum holds for HTTP. */
const CLIENTS_MIN = 4;

/** Limit on sockets, including those of dismissed connections, which are still closing. Each takes a few KB. */
const SOCKETS_MAX = 4 * CONNECTIONS_MAX;

/**
 * If open files are limited, about `1 / STORE_SHARE` of the limit or more is reserved for the store. Why: the
 * store has up to about 150 tables, and writes stall while the store cannot open a file.
 */
const STORE_SHARE = 5;

/** The properties of a replica that determine its number of open files. */
export interface FilesNeed {
  /** Number of other replicas, each with one connection in each direction. */
  readonly peerCount: number;
  readonly hasHttp: boolean;
}

/** Limits on the connections that are served at the same time. */
export interface Places {
  readonly wire: number;
  readonly http: number;
  /** Limit on all sockets of the wire protocol, including those of dismissed connections. */
  readonly sockets: number;
}

/** The limit on open files is too low for a replica. */
export class TooFewFilesError extends Error {
  override readonly name = "TooFewFilesError";
}

/** The connection limits of this process. Throws `TooFewFilesError`. */
export function pickPlaces(need: FilesNeed): Places {
  const filesMax = readFilesMax();
  const places = placesWithin(filesMax, need);
  if (places !== undefined) return places;
  throw new TooFewFilesError(
    `this process may open ${filesMax} files, but this replica needs ${filesNeeded(need)}; ` +
      "raise the limit: ulimit -n 4096 in the shell that starts it, or LimitNOFILE=4096 in its systemd unit",
  );
}

/** The lowest limit on open files with which a replica can run. */
export function filesNeeded(need: FilesNeed): number {
  let filesMax = FILES_RESERVED;
  while (placesWithin(filesMax, need) === undefined) filesMax++;
  return filesMax;
}

/**
 * Derives connection limits from a limit on open files; undefined if the limit is too low for even a few clients.
 *
 * Under a low limit, active wire connections get only a third of the file descriptors that are left for the wire
 * protocol. Another third is for dismissed connections, which stay open until they have told their client.
 * The last third is for connections beyond the limit, which stay open until they are refused.
 */
export function placesWithin(filesMax: number, { peerCount, hasHttp }: FilesNeed): Places | undefined {
  const reserved = filesMax === Infinity ? 0 : Math.max(FILES_RESERVED, Math.floor(filesMax / STORE_SHARE));
  const room = filesMax - reserved - peerCount;
  const http = hasHttp ? Math.min(HTTP_CONNECTIONS_MAX, Math.max(CLIENTS_MIN, Math.floor(room / 8))) : 0;
  const rest = room - http - beyondMax(http);
  const wire = Math.min(
    CONNECTIONS_MAX,
    Math.max(Math.floor(rest / 3), Math.floor((rest - CONNECTIONS_BEYOND_MAX) / 2)),
  );
  return wire < peerCount + CLIENTS_MIN ? undefined : { wire, http, sockets: Math.min(SOCKETS_MAX, rest) };
}

function beyondMax(places: number): number {
  return Math.min(CONNECTIONS_BEYOND_MAX, places);
}

/**
 * The limit on open files; infinite if it is unknown. `deno` raises the limit to the maximum, but a compiled
 * binary keeps the limit of the shell that started it, which is 256 on macOS.
 */
function readFilesMax(): number {
  if (Deno.build.os === "windows") return Infinity;
  return Number(attempt(limitInProc) ?? attempt(limitOfShell)) || Infinity;
}

function limitInProc(): string | undefined {
  return /^Max open files\s+(\S+)/m.exec(Deno.readTextFileSync("/proc/self/limits"))?.[1];
}

/** Reads the limit by running `ulimit -n` in a child shell, which inherits the limit of this process. */
function limitOfShell(): string {
  const { stdout } = new Deno.Command("/bin/sh", { args: ["-c", "ulimit -n"], stderr: "null" }).outputSync();
  return new TextDecoder().decode(stdout);
}
