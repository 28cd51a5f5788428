/**
 * Chooses and reserves the ports of a local cluster.
 *
 * A replica's TCP port is free before the replica starts and after it is killed, and another local cluster must
 * not take the port then. So each supervisor binds the UDP ports with the same numbers as a reservation, and
 * avoids ports whose UDP counterparts are taken. This works across accounts and needs no shared file, and the
 * reservation ends when the supervisor exits.
 *
 * @module
 */
import { createSocket, type Socket } from "node:dgram";
import { type HostAndPort, type Member, placeText } from "../../config/cluster.ts";
import { codeOf } from "../../host/disk_error.ts";

/** All ports move by a multiple of this number, so that they keep their last digit. */
const STEP = 10;
const PORT_MAX = 65_535;

export interface Reservation {
  /** The number that is added to each wanted port; 0 if the wanted ports themselves were reserved. */
  readonly offset: number;
  release(): Promise<void>;
}

export function placesOf(members: readonly Member[]): HostAndPort[] {
  return members.flatMap(({ host, port, http }) => [{ host, port }, ...(http ? [http] : [])]);
}

/**
 * Reserves the wanted ports. If any is taken, tries the ports of the last start, and then higher and higher
 * ports.
 */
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

/**
 * Binds a UDP socket for each address, and adds it to `sockets`. Returns false at the first port that is taken.
 * The ports are bound one by one in order, so that of two simultaneous starts, one gets all ports instead of each
 * getting some.
 */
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

/**
 * Whether the TCP port is in use. Other errors count as false: a different port would not fix them, and the start
 * reports them later.
 */
function isTaken({ host, port }: HostAndPort): boolean {
  try {
    Deno.listen({ hostname: host, port }).close();
    return false;
  } catch (cause) {
    return cause instanceof Deno.errors.AddrInUse;
  }
}
