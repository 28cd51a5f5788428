/**
 * Chooses and reserves the ports of a local cluster.
 *
 * A replica's TCP port is free before its start and after a kill, when a neighbour must not take it. So the supervisor
 * holds the UDP ports with the same numbers. That works across accounts, needs no shared file, and ends with the process.
 * @module
 */
import { createSocket, type Socket } from "node:dgram";
import { type HostAndPort, type Member, placeText } from "../../config/cluster.ts";
import { codeOf } from "../../host/disk_error.ts";

/** All ports move by a multiple of this number, so that they keep their last digit. */
const STEP = 10;
const PORT_MAX = 65_535;

export interface Reservation {
  /** The distance from the wanted ports. */
  readonly offset: number;
  release(): Promise<void>;
}

export function placesOf(members: readonly Member[]): HostAndPort[] {
  return members.flatMap(({ host, port, http }) => [{ host, port }, ...(http ? [http] : [])]);
}

/** Reserves the wanted ports, else those of the last start, else the next free ones. */
export async function reservePorts(wanted: readonly HostAndPort[], lastOffset: number): Promise<Reservation> {
  const offsetMax = PORT_MAX - Math.max(...wanted.map(({ port }) => port));
  const others = Array.from({ length: offsetMax / STEP }, (_, index) => (index + 1) * STEP);
  for (const offset of new Set([0, Math.min(lastOffset, offsetMax), ...others])) {
    const sockets: Socket[] = [];
    const release = async (): Promise<void> => {
      for (const socket of sockets.splice(0)) await new Promise<void>((closed) => socket.close(closed));
    };
    if (await reserveAll(wanted.map(({ host, port }) => ({ host, port: port + offset })), sockets)) {
      return { offset, release };
    }
    await release();
  }
  throw new Error(`cannot start: there are no free ports from ${placeText(wanted[0]!)} on`);
}

/** Takes the ports in order, so that one of two simultaneous starts gets all of them. */
async function reserveAll(places: readonly HostAndPort[], sockets: Socket[]): Promise<boolean> {
  for (const place of places) {
    const socket = createSocket(place.host.includes(":") ? "udp6" : "udp4");
    sockets.push(socket);
    const error = await new Promise((resolve) =>
      socket.on("error", resolve).bind(place.port, place.host, () => resolve(undefined))
    );
    if (codeOf(error) === "EADDRINUSE" || isTaken(place)) return false;
  }
  return true;
}

/** Another port would not help against other errors, which the start reports later. */
function isTaken({ host, port }: HostAndPort): boolean {
  try {
    Deno.listen({ hostname: host, port }).close();
    return false;
  } catch (cause) {
    return cause instanceof Deno.errors.AddrInUse;
  }
}
