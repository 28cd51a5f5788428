/**
 * An error message in two parts: the cause, and advice on what to do. The advice is also kept separately, so
 * that a caller can show the cause alone, or give other advice.
 * @module
 */

export interface Problem {
  /** The whole text for people: the cause, and then any advice. */
  readonly message: string;
  /** The end of `message` that says what to do, or what is allowed. */
  readonly advice?: string | undefined;
}

export function advised(cause: string, advice: string): Problem {
  return { message: `${cause}; ${advice}`, advice };
}

/** Puts words before the cause, such as the name of a file. */
export function prefixed(prefix: string, { message, advice }: Problem): Problem {
  return { message: prefix + message, advice };
}

/** The message without its advice. A message that names no advice stays whole. */
export function causeOf({ message, advice }: Problem): string {
  const end = `; ${advice}`;
  return advice !== undefined && message.endsWith(end) ? message.slice(0, -end.length) : message;
}

/** A `Problem` as an `Error`, so that it can be thrown. */
export class ProblemError extends Error implements Problem {
  readonly advice: string | undefined;

  constructor({ message, advice }: Problem, options?: ErrorOptions) {
    super(message, options);
    this.advice = advice;
  }
}
