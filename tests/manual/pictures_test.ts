/**
 * Each picture of the manual comes from a run. These tests play it, and compare it with the caption.
 *
 * The seed decides which of two answers arrives first, and a change of the protocol can turn that around. Then
 * move the request of that link by 100 ms or so, and run `deno task pictures`.
 * @module
 */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { FIGURES, playPicture } from "../../scripts/pictures/figures.ts";
import { svgFile } from "../../scripts/pictures/svg_file.ts";
import { utf8ByteString } from "../../src/base/bytes.ts";
import { PICTURES } from "../../src/manual/pictures/pictures.ts";
import { type Asked, KEYSPACE, type Run, type StoredValues } from "../../src/playground/run.ts";

const MANUAL = new URL("../../src/manual/", import.meta.url);

/** The pictures that the pages use. */
const USES = [...Deno.readDirSync(MANUAL)].filter(({ name }) => name.endsWith(".md")).flatMap(({ name }) => {
  const page = Deno.readTextFileSync(new URL(name, MANUAL));
  return Array.from(
    page.matchAll(/!\[([^\]]*)\]\(pictures\/([^)]*)\.svg\)/g),
    ([, caption, name]) => ({ name: name!, caption: caption! }),
  );
});

function requestText({ level, operation: { op, key, value, coordinator, outcome, acked } }: Asked): string {
  const result = outcome === "ok" ? `ok by ${acked.toSorted().join(" ")}` : "no answer";
  return `${op} ${key}=${value} at ${level} through ${coordinator}: ${result}`;
}

function copiesText(stored: StoredValues): string {
  return Array.from(stored, ([id, values]) => `${id}=${values.join()}`).join(" ");
}

/** The last request, without the repeats of its messages. */
function lastRequest({ asked }: Run): Record<string, unknown> {
  const last = asked.at(-1)!;
  const messages = last.flights.map(({ from, to, kind, isAnswer, hasArrived }) =>
    `${from}>${to} ${isAnswer ? "answer" : kind}${hasArrived ? "" : " lost"}`
  );
  return {
    request: requestText(last),
    messages: [...new Set(messages)].toSorted(),
    before: copiesText(last.before),
    after: copiesText(last.after),
  };
}

function logText(run: Run, id: string): string {
  const { role, commit } = run.replica(id).groups[0]!;
  const entries = run.entriesOn(id).map(({ value, op }) => value ?? op);
  return `${id} ${role}: ${entries.join(" ")}; ${commit} committed`;
}

interface Story {
  /** The words that the caption must have. */
  readonly words: string;
  factsOf(run: Run): unknown;
  readonly facts: unknown;
}

const STORIES: Readonly<Record<string, Story>> = {
  put_quorum: {
    words: "r1 r2 r3 new old QUORUM",
    factsOf: lastRequest,
    facts: {
      request: "put x=new at QUORUM through r1: ok by r1 r2",
      messages: ["r1>r2 write", "r1>r3 write lost", "r2>r1 answer"],
      before: "r1=old r2=old r3=old",
      after: "r1=new r2=new r3=old",
    },
  },
  get_quorum: {
    words: "r1 r3 new old QUORUM",
    factsOf: lastRequest,
    facts: {
      request: "get x=new at QUORUM through r3: ok by r1 r3",
      messages: ["r1>r3 answer", "r2>r3 answer", "r3>r1 read", "r3>r2 read"],
      before: "r1=new r2=new r3=old",
      after: "r1=new r2=new r3=new",
    },
  },
  not_linearizable: {
    words: "r1 r2 r3 new old QUORUM",
    factsOf: ({ asked, verdicts }) => ({
      requests: asked.slice(-3).map(requestText),
      copies: copiesText(asked.at(-1)!.after),
      proof: verdicts.look("x").violation?.operations.map(({ op, value }) => `${op} ${value}`),
    }),
    facts: {
      requests: [
        "put x=new at QUORUM through r1: no answer",
        "get x=new at QUORUM through r1: ok by r1 r2",
        "get x=old at QUORUM through r3: ok by r2 r3",
      ],
      copies: "r1=new r2=old r3=old",
      proof: ["put old", "put new", "get new", "get old"],
    },
  },
  ring: {
    words: "cart r1 r2 r3 r4",
    factsOf: ({ asked, sim }) => ({
      replicas: sim.placedIn(KEYSPACE).replicasOf(utf8ByteString("cart")).toSorted(),
      copies: copiesText(asked.at(-1)!.after),
    }),
    facts: { replicas: ["r2", "r3", "r4"], copies: "r1= r2=milk r3=milk r4=milk" },
  },
  raft_put: {
    words: "r1 r2 r3 new leader",
    factsOf: (run) => ({ leader: run.replica("r2").groups[0]?.leader, ...lastRequest(run) }),
    facts: {
      leader: "r1",
      request: "put x=new at LINEARIZABLE through r2: ok by r1 r3",
      messages: ["r1>r2 answer", "r1>r2 raft", "r1>r3 raft", "r2>r1 answer", "r2>r1 forward", "r3>r1 answer"],
      before: "r1=old r2=old r3=old",
      after: "r1=new r2=new r3=new",
    },
  },
  raft_logs: {
    words: "r1 r2 r3 new newer leader",
    factsOf: (run) => ({
      isCutOff: run.isIsolated("r3"),
      logs: run.members.map(({ id }) => logText(run, id)),
    }),
    facts: {
      isCutOff: true,
      logs: [
        "r1 leader: group leader blue old new newer; 6 committed",
        "r2 follower: group leader blue old new newer; 6 committed",
        "r3 follower: group leader blue old; 4 committed",
      ],
    },
  },
};

/** The words of a picture. Coordinates and numbers, such as durations, may change with the simulator. */
function wordsIn(svg: string): string[] {
  const texts = Array.from(svg.matchAll(/<text[^>]*>([^<]*)/g), ([, text]) => text!);
  return texts.map((text) => text.replaceAll(/\b\d+\b/g, "N")).toSorted();
}

Deno.test("The pages use every picture, and no other", () => {
  const names = Object.keys(PICTURES).toSorted();
  assertEquals([...new Set(USES.map(({ name }) => name))].toSorted(), names);
  assertEquals(Object.keys(STORIES).toSorted(), names);
});

for (const [name, { words, factsOf, facts }] of Object.entries(STORIES)) {
  Deno.test(`The run of the picture ${name} shows what its caption says`, async () => {
    const run = await playPicture(name);
    assertEquals(factsOf(run), facts);
    const drawn = svgFile(FIGURES[name]!(run));
    assertEquals(wordsIn(PICTURES[name]!.svg), wordsIn(drawn), "run deno task pictures");
    const use = USES.find((each) => each.name === name);
    assert(use !== undefined, "no page uses the picture");
    for (const word of words.split(" ")) assertMatch(use.caption, new RegExp(`\\b${word}\\b`));
  });
}
