/**
 * Checks every example in `src/cli/JSON.md`, and that the page, or that of the wire protocol, names every
 * field that the client prints.
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { STATUS, type Status } from "../../src/protocol/status.ts";
import { utf8ByteString } from "../../src/base/bytes.ts";
import { fail, ok } from "../../src/base/failure.ts";
import { parseModel } from "../../src/checker/judge.ts";
import type { JudgeName, Verdict } from "../../src/checker/verdict.ts";
import { verdictObject } from "../../src/cli/judge/check.ts";
import { scoreObject, type ScoreRow } from "../../src/cli/judge/score_report.ts";
import { runObject } from "../../src/cli/judge/sim.ts";
import type { ReplicaProcess } from "../../src/cli/local/replica_process.ts";
import { localStatus } from "../../src/cli/local/status.ts";
import type { Member } from "../../src/config/cluster.ts";
import { type Finding, findingsObject } from "../../src/cli/replica/finding.ts";
import { printable } from "../../src/base/printable.ts";
import { failureObject, replyObject } from "../../src/cli/text/receipt.ts";
import { type FaultAnswer, faultsObject } from "../../src/cli/verbs/fault.ts";
import { compactObject } from "../../src/cli/verbs/compact.ts";
import { holdingsObject } from "../../src/cli/verbs/inspect.ts";
import { watchObjects } from "../../src/cli/verbs/data/watch.ts";
import { changeObject } from "../../src/cli/verbs/leader.ts";
import { type HolderState, locationObject } from "../../src/cli/verbs/locate.ts";
import { type RepairAnswer, repairObject } from "../../src/cli/verbs/repair.ts";
import { statusObject } from "../../src/cli/verbs/status.ts";
import type { MoveView } from "../../src/cli/view/change_plan.ts";
import type { HoldingsView } from "../../src/cli/view/cluster.ts";
import type { StatusView } from "../../src/view/statuses.ts";
import { KeyHolders, keyspaceOf, type PlacementConfig } from "../../src/cli/view/holders.ts";
import { keyPlaceOf } from "../../src/cli/view/key_place.ts";
import type { Comparison } from "../../src/cli/workload/ends.ts";
import { parseWorkload } from "../../src/cli/workload/plan.ts";
import { workloadObject } from "../../src/cli/workload/verb.ts";
import { dataKey } from "../../src/placement/store_keys.ts";
import type { Failure } from "../../src/protocol/failure.ts";
import type { Change, Held } from "../../src/protocol/reply.ts";
import { encodeHint } from "../../src/replica/feed/old_hint.ts";
import type { Finding as RunFinding } from "../../src/sim/run_judges.ts";
import { drawScenario } from "../../src/sim/scenario/draw.ts";
import { decodeReply } from "../../src/transport/codec/reply.ts";
import { encodeRecord } from "../../src/versions/record.ts";
import { clusterTest } from "../harness/processes.ts";
import { StoredDirectory } from "./replica/stored_directory.ts";
import { PATIENT } from "../harness/cluster_file.ts";
import { hintKey } from "../harness/hint_key.ts";

type Fields = Record<string, unknown>;

const page = await Deno.readTextFile(new URL("../../src/cli/JSON.md", import.meta.url));
/** Describes the fields of the answers that the client prints as they are. */
const wirePage = await Deno.readTextFile(new URL("../../src/manual/protocol.md", import.meta.url));

/** The objects in all fenced blocks with this mark. */
function examples(mark: string): Fields[] {
  const blocks = [...page.matchAll(/^```json (.*)\n([^]*?)^```$/gm)].filter(([, found]) => found === mark);
  assert(blocks.length > 0, `no block is marked ${mark}`);
  return blocks.flatMap(([, , text]) => text!.trim().split("\n").map((line) => JSON.parse(line) as Fields));
}

Deno.test("JSON.md: every block has a mark that is checked", () => {
  const marks = [...page.matchAll(/^```(json.*)$/gm)].map(([, mark]) => mark!.replace("json ", ""));
  assertEquals(marks, [
    "receipt",
    "error",
    "page",
    "watch",
    "status",
    "fault",
    "repair",
    "compact",
    "inspect",
    "locate",
    "transfer-leader",
    "watch-leader",
    "wait",
    "apply",
    "help",
    "script",
    "workload",
    "check",
    "sim",
    "score",
    "local",
    "findings",
    "verify",
    "dump",
    "entries",
  ]);
});

Deno.test("JSON.md: the examples for receipts match the output", () => {
  for (const example of examples("page")) {
    const reply = decodeReply({ id: 1, ...example });
    assert(reply?.result.ok, JSON.stringify(reply));
    assertEquals(replyObject(reply.result.value), example);
  }
  for (const example of examples("receipt")) {
    const { elapsed_ms, ...fields } = example;
    const reply = decodeReply({ id: 1, ...fields });
    assert(reply?.result.ok, JSON.stringify(reply));
    assertEquals({ ...replyObject(reply.result.value), elapsed_ms }, example);
  }
});

Deno.test("JSON.md: the examples for workload match the output", () => {
  for (const example of examples("workload")) {
    const { history, clients, seed, seconds, done, refused, unknown, clock_spread_ms } = example;
    const plan = parseWorkload({ history: String(history), clients: Number(clients) });
    const counts = { ok: Number(done), fail: Number(refused), info: Number(unknown) };
    const shown = workloadObject({
      plan,
      seed: Number(seed),
      seconds: Number(seconds),
      counts,
      clockSpreadMs: Number(clock_spread_ms),
      comparison: example["final"] as Comparison,
    }, String(example["keyspace"]));
    assertEquals<unknown>(shown, example);
  }
});

Deno.test("JSON.md: the examples for run match the output", () => {
  for (const example of examples("sim")) {
    const findings = (example["findings"] as Fields[]).map(({ judge, sentence }): RunFinding => ({
      judge: String(judge),
      kind: "",
      sentence: String(sentence),
      operations: [],
    }));
    const shown = runObject({
      scenario: drawScenario(Number(example["seed"])),
      findings,
      okCount: Number(example["done"]),
      operationCount: Number(example["operations"]),
      simulatedMs: Number(example["simulated_ms"]),
      trace: String(example["trace_hash"]),
    }, String(example["timeline"]));
    assertEquals<unknown>(shown, example);
  }
});

Deno.test("JSON.md: the examples for scores match the output", () => {
  for (const example of examples("score")) {
    const rows = (example["scores"] as Fields[]).map((score) => ({
      ...score,
      name: score["scenario"],
      messages: score["by_cause"],
      medianMs: score["median_ms"],
      p99Ms: score["p99_ms"],
      putMs: score["put_ms"],
      forwardedPutMs: score["forwarded_put_ms"],
      dials: score["dials"],
      leaderlessMs: score["leaderless_ms"],
    }));
    assertEquals(scoreObject(rows as unknown as ScoreRow[]), example);
  }
});

Deno.test("JSON.md: the examples for verdict match the output", () => {
  for (const example of examples("check")) {
    const { model, timeline, ...rest } = example;
    const violations = (rest["violations"] as Fields[]).map(({ judge, sentence }) => ({
      judge: judge as JudgeName,
      sentence: String(sentence),
      operations: [],
    }));
    const verdict = {
      outcome: "violated",
      sentence: String(rest["sentence"]),
      violations,
    } as unknown as Verdict;
    const shown = verdictObject(verdict, { model: parseModel(String(model))!, timeline: timeline as string });
    const told = {
      ...example,
      violations: (rest["violations"] as Fields[]).map((one) => ({ ...one, operations: [] })),
    };
    assertEquals<unknown>(shown, told);
  }
});

Deno.test("JSON.md: the examples for failures match the output", () => {
  for (const example of examples("error")) assertEquals(failureObject(failureOf(example)), example);
});

Deno.test("JSON.md: the examples for status match the output", () => {
  for (const example of examples("status")) {
    const views = (example["replicas"] as Fields[]).map((entry): StatusView => {
      const [host = "", port] = String(entry["address"]).split(":");
      const replica = { id: String(entry["id"]), host, port: Number(port) };
      const { status } = entry as { status?: Status };
      return { replica, result: status === undefined ? fail(failureOf(entry)) : ok(status) };
    });
    const reply = decodeReply({ id: 1, ok: true, status: (example["replicas"] as Fields[])[0]!["status"] });
    assert(reply?.result.ok, "the status is not one that a replica sends");
    assertEquals(statusObject(views, example["ok"] as boolean, example["move"] as MoveView), example);
  }
});

Deno.test("JSON.md: the examples for leaders match the output", () => {
  for (const example of examples("transfer-leader")) {
    const reply = decodeReply({ id: 1, ...example });
    assert(reply?.result.ok, JSON.stringify(reply));
    assertEquals(replyObject(reply.result.value), example);
  }
  for (const example of examples("watch-leader")) {
    const { keyspace, wall_ms, term, leader, without_ms } = example;
    const change = {
      atMs: 0,
      term: Number(term),
      ...(leader === undefined ? {} : { leader: String(leader) }),
      ...(without_ms === undefined ? {} : { withoutMs: Number(without_ms) }),
    };
    assertEquals(changeObject(String(keyspace), change, Number(wall_ms)), example);
  }
});

Deno.test("JSON.md: the examples for watch match the output", () => {
  const [reset, first, last, progress] = examples("watch");
  const changeOf = ({ ok: _, next: __, ...change }: Fields): Change => change as unknown as Change;
  const next = String(last!["next"]);
  const state = { next, isStale: false };
  assertEquals(watchObjects({ ...state, changes: [changeOf(first!), changeOf(last!)], isReset: true }), [
    reset,
    first,
    last,
  ]);
  assertEquals(watchObjects({ next, changes: [], isReset: false, isStale: true }), [progress]);
});

Deno.test("JSON.md: the examples for faults match the output", () => {
  for (const example of examples("fault")) {
    const answers = (example["replicas"] as Fields[]).map((entry): FaultAnswer => {
      const id = String(entry["id"]);
      if (entry["faults"] === undefined) return { id, result: fail(failureOf(entry)) };
      const reply = decodeReply({ id: 1, ok: true, replica: id, faults: entry["faults"] });
      assert(reply?.result.ok && reply.result.value.kind === "faults", JSON.stringify(reply));
      return { id, result: ok(reply.result.value.faults) };
    });
    assertEquals(faultsObject(answers, { isOk: example["ok"] as boolean }), example);
  }
});

Deno.test("JSON.md: the examples for repairs match the output", () => {
  for (const example of examples("repair")) {
    const answers = (example["replicas"] as Fields[]).map((entry): RepairAnswer => {
      const id = String(entry["id"]);
      if (entry["peers"] === undefined) return { id, result: fail(failureOf(entry)) };
      const { dry_run } = example;
      const reply = decodeReply({ id: 1, ok: true, replica: id, dry_run, peers: entry["peers"] });
      assert(reply?.result.ok && reply.result.value.kind === "repaired", JSON.stringify(reply));
      return { id, result: ok(reply.result.value.peers) };
    });
    const isDryRun = example["dry_run"] as boolean;
    assertEquals(repairObject(answers, { isDryRun, isOk: example["ok"] as boolean }), example);
  }
});

Deno.test("JSON.md: the examples for compact match the output", () => {
  for (const example of examples("compact")) {
    const answers = (example["replicas"] as Fields[]).map(({ id, before_bytes, after_bytes }) => ({
      id: String(id),
      result: ok({ before_bytes: Number(before_bytes), after_bytes: Number(after_bytes) }),
    }));
    assertEquals(compactObject(answers), example);
  }
});

Deno.test("JSON.md: the examples for places match the output", () => {
  const members = ["r1", "r2", "r3", "r4"].map((id) => ({ id, host: "127.0.0.1", port: 7411 }));
  for (const example of examples("locate")) {
    const { keyspace: name, key, partitioner, copies } = example;
    const placement = {
      name,
      keys: typeof key === "number" ? "byte" : "text",
      partitioner,
      replication: copies,
    };
    const keyspace = keyspaceOf(placement as PlacementConfig, members);
    const place = keyPlaceOf(keyspace, key as string | number);
    assert(place.ok);
    const holders = (example["replicas"] as Fields[]).map((entry) => ({
      id: String(entry["id"]),
      state: entry["state"] as HolderState,
      ...(entry["held"] === undefined
        ? { failure: failureOf(entry) }
        : { held: entry["held"] as Held["versions"] }),
    }));
    assertEquals(locationObject({ keyspace, place: place.value, holders }), example);
  }
});

Deno.test("JSON.md: the examples for holdings match the output", () => {
  for (const example of examples("inspect")) {
    const keys = (example["keys"] as { key: number; equal: boolean; held: Fields }[])
      .map(({ key, equal, held }) => ({ key, isEqual: equal, held: new Map(Object.entries(held)) }));
    const view = {
      replicas: example["replicas"],
      holders: new KeyHolders(
        {
          name: "main",
          keys: "byte",
          partitioner: "all",
          replication: (example["holders"] as string[]).length,
        },
        (example["replicas"] as string[]).map((id) => ({ id, host: "127.0.0.1", port: 7411 })),
      ),
      failures: new Map(
        Object.entries(example["unreachable"] as Record<string, Fields>)
          .map(([id, failure]) => [id, failureOf(failure)]),
      ),
      keys,
    } as HoldingsView;
    assertEquals(holdingsObject(view), example);
  }
});

Deno.test("JSON.md: the example for a local cluster matches the output", () => {
  const member = {
    id: "r1",
    host: "127.0.0.1",
    port: 7411,
    http: { host: "127.0.0.1", port: 8411 },
  } as Member;
  const replica = {
    state: "ready",
    process: { pid: 4711 },
    dataDirectory: "/home/ada/.local/state/quartet/clusters/5be1c07d9a3f6e42/data/r1",
  } as ReplicaProcess;
  assertEquals(examples("local"), [{ ok: true, replicas: [localStatus(member, replica, undefined)] }]);
});

Deno.test("JSON.md: the examples for findings match the output", () => {
  for (const { directory, ...example } of [...examples("findings"), ...examples("verify")]) {
    assert(directory === undefined || typeof directory === "string");
    const findings = (example["findings"] as Finding[]).map((finding) => ({
      ...finding,
      ...(finding.level === "fail" ? { exit: example["exit"] as number } : {}),
    }));
    assertEquals(findingsObject(findings, String(example["replica"])), example);
  }
});

Deno.test("JSON.md: the examples of dump have the fields of the output", async () => {
  const [stamp, origin, value] = [3_584_000_000_000_000, "r1.9f3a07c2", "x"];
  const [written, deleted] = [encodeRecord([{ stamp, origin, value }]), encodeRecord([{ stamp, origin }])];
  const writes = [
    { key: dataKey("items", utf8ByteString("user:1")), value: written },
    { key: dataKey("items", utf8ByteString("user:2")), value: deleted },
    {
      key: hintKey("r3", "items", utf8ByteString("user:1")),
      value: encodeHint({ stamp, sinceMs: 1_750_000_000_000 }),
    },
  ];
  await using directory = await StoredDirectory.write([writes]);
  const { stdout } = await directory.run("dump", "--entries", "--json");
  assertEquals(stdout.trim().split("\n").map((line) => JSON.parse(line)), examples("entries"));
  const overview = JSON.parse((await directory.run("dump", "--json")).stdout);
  const [example] = examples("dump");
  assertEquals(Object.keys(overview), Object.keys(example!));
  for (const name of ["manifest", "log"]) {
    assertEquals(Object.keys(overview[name]), Object.keys(example![name] as Fields), name);
  }
  for (const name of ["files", "tables"]) {
    assertEquals(Object.keys(overview[name][0]), Object.keys((example![name] as Fields[])[0]!), name);
  }
});

clusterTest(
  "JSON.md, protocol.md and the description of the status name every field that --json prints",
  {
    inProcess: true,
    settings: PATIENT,
    replicas: 2,
    top: { faults: true },
    keyspaces: { main: { keys: "byte" }, ledger: { keys: "text", mode: "strong" } },
  },
  async (cluster) => {
    const words = [
      ...`${page}${wirePage}`.matchAll(/`(\w+)`/g),
      ...JSON.stringify(STATUS.schema).matchAll(/"(\w+)":/g),
    ];
    const named = new Set(words.map(([, word]) => word));
    const runs: [words: string[], code: number, lineCount?: number][] = [
      [["put", "7", "x\u001b\u0085", "ALL"], 0],
      [["get", "7", "--trace"], 0],
      [["watch", "--after", "0", "--limit", "1"], 0, 2],
      [["get", "8"], 4],
      [["get", "300"], 2],
      [["delete", "7"], 0],
      [["get", "7"], 4],
      [["inspect"], 0],
      [["locate", "7"], 0],
      [["keys", "--limit", "1"], 0],
      [["scan"], 0],
      [["wait", "converged"], 0],
      [["repair"], 0],
      [["repair", "--dry-run", "main"], 0],
      [["help", "get"], 0],
      [["cas", "a", "1", "--absent", "--keyspace", "ledger"], 0],
      [["cas", "a", "1", "--absent", "--keyspace", "ledger"], 3],
      [["locate", "a", "--keyspace", "ledger"], 0],
      [["transfer-leader"], 0],
      [["watch-leader", "--for", "1ms"], 0],
      [["fault", "skew", "r2", "+1s"], 0],
      [["fault", "delay", "r1", "1ms"], 0],
      [["status"], 0],
      [["fault", "heal"], 0],
    ];
    for (const [words, code, lineCount = 1] of runs) {
      const result = await cluster.client("--json", ...words);
      assertEquals(
        [result.code, result.stderr, result.stdout.split("\n").length],
        [code, "", lineCount + 1],
        words.join(" "),
      );
      for (const line of result.stdout.trimEnd().split("\n")) {
        assertEquals(printable(line), line);
        assertEquals(fieldsOf(JSON.parse(line)).filter((name) => !named.has(name)), [], words.join(" "));
      }
    }
  },
);

clusterTest(
  "a script with --json prints one object for each command, as in JSON.md",
  { inProcess: true, settings: PATIENT, replicas: 4 },
  async (cluster) => {
    const script = "level two\nput 7 x\nget\n# a comment\ntrace on\nuse main\ncoordinator r2\nhelp get\n";
    const { stdout, stderr, code } = await cluster.clientWithInput(script, "--json", "--keep-going");
    assertEquals([stderr, code], ["", 2]);
    const objects = stdout.trim().split("\n").map((line) => JSON.parse(line) as Fields);
    assertEquals(objects.map(({ line }) => line), [1, 2, 3, 5, 6, 7, 8]);
    const shapes = objects.map((object) => Object.keys(object));
    for (const [index, example] of examples("script").entries()) {
      assertEquals(shapes[index], Object.keys(example), JSON.stringify(objects[index]));
    }
    assertEquals(
      objects.slice(3, 6).map(({ trace, keyspace, coordinator }) => [trace, keyspace, coordinator]),
      [
        [true, undefined, undefined],
        [undefined, "main", undefined],
        [undefined, undefined, "r2"],
      ],
    );
  },
);

/** The names of all nested fields, except the keys of maps. */
function fieldsOf(value: unknown): string[] {
  if (typeof value !== "object" || value === null) return [];
  if (Array.isArray(value)) return value.flatMap(fieldsOf);
  return Object.entries(value).flatMap(([name, inner]) => {
    if (["counters", "digest", "held", "unreachable"].includes(name)) {
      return [name, ...Object.values(inner).flatMap(fieldsOf)];
    }
    return [name, ...fieldsOf(inner)];
  });
}

function failureOf(example: Fields): Failure {
  const { ok: _ok, id: _id, address: _address, error, ...fields } = example;
  return { code: error, ...fields } as Failure;
}
