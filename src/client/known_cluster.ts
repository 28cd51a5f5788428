/**
 * Remembers which cluster a client has met first, so that the client never continues with a different cluster.
 * @module
 */
import { isSameMark, type LocalMark, markText } from "../config/local.ts";
import type { Failure } from "../protocol/failure.ts";

/** What a hello or a status says about the cluster. */
interface Claim {
  readonly cluster: string;
  readonly identity?: string | undefined;
  readonly local?: LocalMark | undefined;
}

export class KnownCluster {
  readonly #needsIdentity: boolean;
  #name: string | undefined;
  /**
   * The random id that tells the cluster from others of the same name. Empty until the cluster has made its first
   * change of the configuration.
   */
  #identity = "";
  #mark: LocalMark | undefined;

  /** See `TcpLinkOptions.needsIdentity`. */
  constructor({ needsIdentity }: { readonly needsIdentity: boolean }) {
    this.#needsIdentity = needsIdentity;
  }

  /**
   * Remembers the cluster's name and identity, unless they are already known. Requires: the replica has passed the
   * handshake.
   */
  learn({ cluster, identity = "", local }: Claim): void {
    if (this.#isWiped(local)) this.#identity = "";
    this.#mark = local ?? this.#mark;
    this.#name ??= cluster;
    this.#identity ||= identity;
  }

  /**
   * Whether the owner of this local cluster has wiped and restarted it. Clients accept the result as the same
   * cluster.
   */
  #isWiped(local: LocalMark | undefined): boolean {
    return this.#mark !== undefined && local !== undefined && local.generation !== this.#mark.generation;
  }

  /** The failure if the server at the address `at` belongs to another cluster. */
  problem(at: string, { cluster, identity, local }: Claim): Failure | undefined {
    if (this.#name !== undefined && cluster !== this.#name) {
      return otherCluster(
        `${at} belongs to cluster "${cluster}", but this client first connected to "${this.#name}"`,
      );
    }
    if (this.#mark !== undefined && local !== undefined && !isSameMark(local, this.#mark)) {
      return otherCluster(
        `${at} belongs to ${markText(local)}, but this client first connected to ${markText(this.#mark)}`,
      );
    }
    if (this.#isWiped(local)) return undefined;
    if (this.#identity === "" || identity === undefined || identity === this.#identity) return undefined;
    if (identity !== "") {
      return otherCluster(`${at} belongs to another cluster that is also named "${cluster}"`);
    }
    if (!this.#needsIdentity) return undefined;
    return otherCluster(
      `${at} belongs to a new cluster that is also named "${cluster}", or has not joined yet`,
    );
  }
}

function otherCluster(problem: string): Failure {
  return { code: "wrong_cluster", message: `${problem}; if the cluster was replaced, connect again` };
}
