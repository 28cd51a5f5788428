/** Tests of `quartet client sim --score`. @module */
import { assertEquals, assertMatch } from "@std/assert";
import { join } from "@std/path";
import { parseSavedScores, worsenedSince } from "../../../src/cli/judge/score_report.ts";
import { runQuartet } from "../../harness/processes.ts";

const SCENARIO = `name = "short"
phases = { faults_ms = 4000, calm_ms = 4000 }
cluster = { replicas = 3, keyspace.main = { mode = "strong", replication = 3 } }
load = { requests = 100 }
`;

Deno.test("Scores are saved, compared with later ones, and written as JUnit XML", async () => {
  const directory = await Deno.makeTempDir({ prefix: "quartet-score-" });
  const score = (...flags: string[]): ReturnType<typeof runQuartet> =>
    runQuartet(["client", "sim", "--score", directory, ...flags]);
  try {
    await Deno.writeTextFile(join(directory, "short.toml"), SCENARIO);
    const saved = await score("--save");
    assertEquals([saved.code, saved.stderr], [0, ""], saved.stdout);
    assertMatch(saved.stdout, /^scenario .* append .*\nshort +pass +100 [^]*\n1 passed, 0 failed\n$/);
    assertEquals((await score()).code, 0);
    // Make the saved score better than it was.
    const path = join(directory, "scores.json");
    const kept = await Deno.readTextFile(path);
    await Deno.writeTextFile(path, kept.replace(/"append": \d+/, '"append": 100'));
    const xml = join(directory, "scores.xml");
    const worse = await score("--json", "--junit", xml);
    assertEquals(worse.code, 1);
    const { ok, scores: [{ scenario, problems }] } = JSON.parse(worse.stdout);
    assertEquals([ok, scenario, problems.length], [false, "short", 1]);
    assertMatch(problems[0], /^\d+ messages, saved score: \d+$/);
    assertMatch(
      await Deno.readTextFile(xml),
      /tests="1" failures="1">\n {2}<testcase [^>]* name="short">\n {4}<failure message="\d+ messages, /,
    );
    await Deno.writeTextFile(path, "[1]");
    const strange = await score();
    assertEquals(strange.code, 2);
    assertMatch(strange.stderr, /scores\.json has no valid scores/);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});

Deno.test("Only measures that are more than 5 % and a least difference worse are reported", () => {
  const messages = {
    append: 1000,
    confirm: 0,
    appended: 0,
    votes: 0,
    snapshots: 0,
    detector: 0,
    forwards: 10,
    other: 0,
  };
  const before = {
    requests: 500,
    failed: 0,
    unanswered: 1,
    duplicates: 0,
    messages,
    medianMs: 20,
    p99Ms: 40,
    putMs: 13,
    forwardedPutMs: 23,
    leaderlessMs: 500,
  };
  assertEquals(parseSavedScores(JSON.stringify({ before }))?.["before"], before);
  const near = {
    ...before,
    messages: { ...messages, append: 960, forwards: 100 },
    medianMs: 21,
    unanswered: 3,
  };
  assertEquals(worsenedSince(before, near), []);
  assertEquals(worsenedSince(before, { ...before, dials: 90 }), []);
  assertEquals(worsenedSince({ ...before, dials: 20 }, { ...before, dials: 90 }), [
    "90 dials, saved score: 20",
  ]);
  const far = { ...before, messages: { ...messages, append: 1051 }, medianMs: 21.1, failed: 3 };
  assertEquals(worsenedSince(before, far), [
    "1061 messages, saved score: 1010",
    "4 requests without success, saved score: 1",
    "21 ms median latency, saved score: 20",
  ]);
});

Deno.test("Invalid arguments of sim --score are refused", async () => {
  const cases: readonly (readonly [readonly string[], RegExp])[] = [
    [["--score"], /takes \.toml files, or a directory with \.toml files/],
    [["--score", "4711"], /"4711" is neither a \.toml file nor a readable directory/],
    [["--score", "x.toml", "--trace"], /sim --score takes no --trace/],
    [["4711", "--save"], /--save needs --score/],
  ];
  for (const [args, message] of cases) {
    const { code, stderr } = await runQuartet(["client", "sim", ...args]);
    assertEquals(code, 2);
    assertMatch(stderr, message);
  }
});
