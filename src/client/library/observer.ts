/** Lets a simulated cluster record the calls of a client in its history. @module */
import type { Level } from "../../protocol/level.ts";
import type { Request } from "../../protocol/request.ts";
import type { Answer } from "./call.ts";

/** Who has made a call. */
export interface CallSource {
  /** The default level of the client. */
  readonly level?: Level | undefined;
  /** The same object for all calls of one session. */
  readonly session?: object | undefined;
  /** Set for the requests of watches, leases and locks. */
  readonly isInternal?: boolean;
}

/**
 * Called at the start of each call, and of each step of a call with several steps. It returns a function, which is
 * called with the answer before the program gets that answer.
 */
export type CallObserver = (request: Request, source: CallSource) => (answer: ObservedAnswer) => void;

/** A reply, a failure, or the part of a batch that answers one get. */
export type ObservedAnswer = Answer;
