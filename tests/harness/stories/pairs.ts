/** All stories in which the directories are copied, and then any two things happen, with writes in between. @module */
import { assertEquals } from "@std/assert";
import { sized } from "../sized.ts";
import type { Step } from "./steps.ts";
import { play } from "./story.ts";

type Event = readonly Step[];

const OPENING: Event = ["write", "snapshot all", "wait", "write", "wait"];

const EVENTS: readonly Event[] = [
  ["drop"],
  ["purge"],
  ["create"],
  ["replication 1"],
  ["replication 3"],
  ["add r4"],
  ["remove r1"],
  ["remove r3"],
  ["remove r1 --gone"],
  ["kill r2"],
  ["fill r1"],
  ["fill r2 r3"],
  ["wipe r1", "start r1"],
  ["wipe r3", "start r3"],
  ["wipe r1 r2", "start r1 r2"],
  ["put back r1", "start r1"],
  ["put back r3", "start r3"],
  ["put back r2 r3", "start r2 r3"],
  ["put back r1", "start r1 --restore"],
  ["put back r3", "start r3 --restore"],
  ["put back r1 r2", "start r1 r2 --restore"],
  ["put back all", "start all --restore"],
  ["start all --restore"],
  ["start r1 --rebuild"],
];

/** These steps have an effect only after certain others. */
const NEEDS: Partial<Record<Step, readonly Step[]>> = {
  "create": ["drop", "purge"],
  "replication 3": ["replication 1"],
};

/** Differs from the number of events, so that a sample varies both events of a pair. */
const SAMPLE_EVERY = 27;

function canFollow([step]: Event, before: Event): boolean {
  return NEEDS[step!]?.some((needed) => before.includes(needed)) ?? true;
}

/** Defines the tests of one half of the pairs. Each half has its own file, and so its own core. */
export function testPairs(half: 0 | 1): void {
  const firsts = EVENTS.filter((event) => canFollow(event, OPENING));
  const pairs = firsts.flatMap((first) =>
    EVENTS.filter((second) => canFollow(second, first)).map((second) => ({ first, second }))
  );
  const played = pairs.filter((_, index) => index % sized(SAMPLE_EVERY, 1) === 0);
  for (const event of firsts.filter((_, index) => index % 2 === half)) {
    const own = played.filter(({ first }) => first === event);
    if (own.length === 0) continue;
    Deno.test(`Every story ends well that begins with: ${event.join(", ")}`, async () => {
      const failed: string[] = [];
      for (const { first, second } of own) {
        const steps = [...OPENING, ...first, "write", ...second, "write"] as const;
        const complaint = await play(steps);
        if (complaint) failed.push(`${JSON.stringify(steps)} ${complaint.kind}: ${complaint.sentence}`);
      }
      assertEquals(failed.length, 0, failed.join("\n"));
    });
  }
}
