/** The solved challenges. A link has the run that solved each one, and counts only when that run is repeated. @module */
import { CHALLENGES, meetsChallenge } from "./challenges.ts";
import { encodeLink, parseLink } from "./plan.ts";
import { Run } from "./run.ts";

/** In a link, this precedes the link of each solution. */
export const SOLVED = "&solved=";

export class Solutions {
  readonly #links = new Map<string, string>();
  readonly #claims: string[];

  constructor(claims: readonly string[]) {
    this.#claims = claims.slice(0, Object.keys(CHALLENGES).length);
  }

  get count(): number {
    return this.#links.size;
  }

  get isChecking(): boolean {
    return this.#claims.length > 0;
  }

  has(challenge: string): boolean {
    return this.#links.has(challenge);
  }

  /** Requires: the run has just met its challenge. */
  add({ plan, doneCount, nowMs }: Run): void {
    this.#links.set(
      plan.challenge,
      encodeLink({ ...plan, actions: plan.actions.slice(0, doneCount) }, nowMs),
    );
  }

  /** Repeats the next run that the link claims as a solution. False if it is none. */
  async checkNext(): Promise<boolean> {
    const parsed = parseLink(this.#claims.shift()!, Object.keys(CHALLENGES));
    if (!parsed.ok) return false;
    const run = await Run.start(parsed.value.plan);
    while (!meetsChallenge(run)) {
      if (run.nowMs >= parsed.value.atMs) return false;
      await run.step();
    }
    this.add(run);
    return true;
  }

  encode(): string {
    return [...this.#links.values(), ...this.#claims].map((link) => SOLVED + link).join("");
  }
}
