/**
 * The server that takes over the addresses of a replica whose data directory is lost. It refuses all requests and peers
 * with a message that gives the reason, because the log file may have been lost with the directory.
 * @module
 */
import { fail } from "../base/failure.ts";
import type { ReplicaId } from "../membership/replica_id.ts";
import type { Failure } from "../protocol/failure.ts";
import { TcpTransport } from "../transport/tcp_transport.ts";
import type { TransportOptions } from "../transport/transport_options.ts";
import type { DirectoryLostError } from "./deno_disk.ts";
import type { HttpFront } from "./http_front.ts";

type RefusingOptions = Pick<
  TransportOptions,
  "config" | "selfId" | "epoch" | "log" | "place" | "certificates" | "halt" | "checkConnection" | "portSecret"
>;

/** The failure with which a replica refuses requests after it has lost its directory. */
export function refusalAfter(loss: DirectoryLostError, id: ReplicaId): Failure {
  return { code: "unavailable", message: `${id} has stopped serving: ${loss.message}`, elsewhere: true };
}

/** Answers every request with one failure. The host stops the transport and the HTTP front, as it does for a replica. */
export class RefusingServer {
  readonly transport: TcpTransport;
  readonly #refusal: Failure;

  /** Starts listening for peers and wire clients. Requires: the replica's own transport has stopped. */
  constructor(refusal: Failure, options: RefusingOptions) {
    this.#refusal = refusal;
    const ignore = (): void => {};
    this.transport = TcpTransport.start({
      ...options,
      peerRefusal: refusal,
      onMessages: ignore,
      onLink: ignore,
      onRequest: (id) => {
        this.transport.reply(id, fail(refusal));
        this.transport.flush();
      },
    });
  }

  /** Starts the HTTP front again, so that it refuses requests too. Requires: the front has stopped. */
  startHttp(front: HttpFront): Promise<void> {
    // Pass no `repeat`, so that the server uses a timer of its own. The host's chores run with the ticks of the
    // replica, which have ended.
    return front.start({ turns: this.transport.turns, failure: this.#refusal });
  }
}
