/**
 * Joins the moves of jobs that are made at the same moment into one transaction, which costs the replicas much less. If
 * that transaction changes nothing, each move is sent alone.
 * @module
 */
import { mark } from "../../base/mark.ts";
import { TRANSACTION_PARTS_MAX } from "../../protocol/limits.ts";
import { QuartetError } from "./quartet_error.ts";
import { merged, type Move } from "./queue_keys.ts";

/** Moves share a transaction while their values are at most this long together. */
const JOINED_CHARS_MAX = 32 * 1024;

/** The errors that a transaction gets for what it contains, and so would get again. */
const REFUSALS: readonly string[] = ["conflict", "malformed_request", "too_large", "unsupported_version"];

export const GIVING_UP_REFUSED = "the operations for giving up were refused";

export function isRefusedForGood(error: unknown): error is QuartetError {
  return error instanceof QuartetError && REFUSALS.includes(error.code);
}

/** Sends a transaction, and resolves to whether its conditions held. */
export type SendMove = (move: Move) => Promise<boolean>;

interface Gathering {
  readonly moves: Move[];
  partCount: number;
  chars: number;
  readonly succeeded: Promise<boolean>;
}

export class JoinedMoves {
  #gathering: Gathering | undefined;

  /** Like `send`. Requires: the move has no operation of a program, whose keys could be those of another move. */
  async join(move: Move, send: SendMove): Promise<boolean> {
    const partCount = move.if.length + move.then.length;
    const chars = move.then.reduce((sum, each) => sum + (each.op === "put" ? each.value.length : 0), 0);
    const open = this.#gathering;
    const fits = open !== undefined && open.partCount + partCount <= TRANSACTION_PARTS_MAX &&
      open.chars + chars <= JOINED_CHARS_MAX;
    const gathering = fits ? open : this.#gather(send);
    gathering.moves.push(move);
    gathering.partCount += partCount;
    gathering.chars += chars;
    try {
      const succeeded = await gathering.succeeded;
      if (succeeded || gathering.moves.length === 1) return succeeded;
    } catch (error) {
      if (gathering.moves.length === 1 || !isRefusedForGood(error)) throw error;
    }
    mark("queue: a joined move is sent alone");
    return await send(move);
  }

  #gather(send: SendMove): Gathering {
    const moves: Move[] = [];
    const succeeded = Promise.resolve().then(() => {
      if (this.#gathering?.moves === moves) this.#gathering = undefined;
      return send(merged(...moves));
    });
    this.#gathering = { moves, partCount: 0, chars: 0, succeeded };
    return this.#gathering;
  }
}
