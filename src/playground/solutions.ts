/**
 * Tracks the solved challenges. The page's link contains the run that solved each challenge. A solution from a link
 * counts only after its run has been replayed and has met the challenge again.
 * @module
 */
import { CHALLENGES, meetsChallenge } from "./challenges.ts";
import { encodeLink, parseLink } from "./plan.ts";
import { Run } from "./run.ts";

/** The separator that precedes each solution in the page's link. A solution is itself encoded as a link. */
export const SOLVED = "&solved=";

export class Solutions {
  readonly #links = new Map<string, string>();
  readonly #claims: string[] = [];

  /**
   * Adds the solutions of a link, which `checkNext` will check. Returns the number of challenges that are solved
   * already, and for which the link claims no solution.
   */
  claim(claims: readonly string[]): number {
    const names = Object.keys(CHALLENGES);
    const taken = claims.slice(0, names.length);
    const known = new Set([...this.#links.values(), ...this.#claims]);
    this.#claims.push(...taken.filter((link) => !known.has(link)));
    const claimed = taken.map((link) => parseLink(link, names)).flatMap((each) =>
      each.ok ? each.value.plan.challenge : []
    );
    return [...this.#links.keys()].filter((name) => !claimed.includes(name)).length;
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

  /** Records the run so far as the solution of its challenge. Requires: the run has just met its challenge. */
  add({ plan, doneCount, nowMs }: Run): void {
    this.#links.set(
      plan.challenge,
      encodeLink({ ...plan, actions: plan.actions.slice(0, doneCount) }, nowMs),
    );
  }

  /**
   * Replays the next run that the link claims as a solution. Returns false if that run does not solve its challenge.
   */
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
