/**
 * Decides who may connect to a replica without a secret: only its own account and root, on its own machine, unless it
 * was started with `--insecure`.
 * @module
 */
import { userInfo } from "node:os";
import { assert } from "../base/assert.ts";
import { attempt } from "../base/attempt.ts";
import { printable } from "../base/printable.ts";
import { advised } from "../base/problem.ts";
import type { ClusterConfig } from "../config/cluster.ts";
import { markText } from "../config/local.ts";
import type { Log } from "../ports.ts";
import type { Failure } from "../protocol/failure.ts";
import type { ConnectionEnds } from "../transport/transport_options.ts";
import { WarningLog } from "../transport/warning_log.ts";
import { SocketOwners } from "./socket_owners.ts";

const ROOT_UID = 0;

/** The refusal of a connection without a live owner. It names no account, because the sender's is unknown. */
const NO_OWNER: Failure = {
  code: "forbidden",
  ...advised(
    "this replica has no secret, and no process of its machine holds the other end of this connection",
    "wait for the answer before you close a connection; other machines need a secret, or a start with --insecure",
  ),
};

type Setup = Pick<ClusterConfig, "cluster" | "secret" | "local">;

/**
 * Says who may use a replica, for its start and for `--check`. Returns undefined if the replica has a secret.
 *
 * Requires: as for `Admission`.
 */
export function admissionNote(
  config: Setup,
  { isInsecure }: { readonly isInsecure: boolean },
): string | undefined {
  using admission = new Admission(config, { isInsecure, log: { write: () => {} } });
  return admission.note;
}

/** Checks the connections of one process. It outlasts restarts within the process, which cannot change the secret. */
export class Admission implements Disposable {
  /** Undefined if the replica has a secret. */
  readonly note: string | undefined;
  /** Undefined if every connection is admitted. */
  readonly #owners: SocketOwners | undefined;
  readonly #ownUid: number | null = null;
  readonly #otherAccount: Failure = NO_OWNER;
  readonly #warnings: WarningLog;
  readonly #notices: WarningLog;

  /** Requires: the replica has a secret or `--insecure`, or the system tells accounts apart. */
  constructor(config: Setup, { isInsecure, log }: { readonly isInsecure: boolean; readonly log: Log }) {
    const nowMs = (): number => performance.now();
    this.#warnings = new WarningLog(log, nowMs);
    this.#notices = new WarningLog({ write: (_, text, fields) => log.write("info", text, fields) }, nowMs);
    if (config.secret !== undefined) return;
    if (isInsecure) {
      this.note = "no secret is set, and --insecure admits everybody who can connect";
      return;
    }
    this.#owners = SocketOwners.open();
    assert(this.#owners !== undefined, "the start has checked that the system tells accounts apart");
    this.#ownUid = Deno.uid();
    const user = printable(attempt(() => userInfo().username) ?? `user ${this.#ownUid}`);
    const admitted = this.#ownUid === ROOT_UID ? "root" : `${user} and root`;
    const ofWindows = this.#owners.seesWindows ? ", and those of Windows" : "";
    this.note =
      `no secret is set, so only programs that run as ${admitted} on this machine are admitted${ofWindows}; ` +
      "--insecure admits other accounts too";
    const mark = config.local?.mark;
    const cluster = mark === undefined ? `the cluster "${config.cluster}" of ${user}` : markText(mark);
    this.#otherAccount = {
      code: "forbidden",
      ...advised(
        `this is ${cluster}, which has no secret and so admits no other account`,
        "start your own with quartet replica --local 3, or ask its owner to start it with --insecure",
      ),
    };
  }

  /** Why a new connection is refused; undefined if it is admitted. */
  readonly refusalOf = (ends: ConnectionEnds): Failure | undefined => {
    if (this.#owners === undefined) return undefined;
    const uid = this.#owners.ownerOf(ends);
    if (uid === this.#ownUid || uid === ROOT_UID) return undefined;
    if (uid === undefined) {
      if (this.#owners.isFromWindows(ends)) return undefined;
      // Do not warn, because a check of the port, or a dial that has timed out, ends like this too.
      this.#notices.warn("connection refused", {
        reason: "its sender has closed it, or is on another machine",
      });
      return NO_OWNER;
    }
    const reason = `user id ${uid} is another account, which needs a secret or --insecure`;
    this.#warnings.warn("connection refused", { reason });
    return this.#otherAccount;
  };

  [Symbol.dispose](): void {
    this.#owners?.[Symbol.dispose]();
  }
}
