/**
 * Tests of the page's modules: they show the words and figures of `client status` and `client top`.
 * @module
 */
import { assertEquals } from "@std/assert";
import pc from "picocolors";
import { ok } from "../../src/base/failure.ts";
import { spanText } from "../../src/base/span_text.ts";
import { durationText } from "../../src/cli/text/time.ts";
import { traceLines } from "../../src/cli/text/trace.ts";
import type { StatusView } from "../../src/cli/view/cluster.ts";
import { disagreements } from "../../src/cli/view/disagreement.ts";
import { faultText } from "../../src/cli/view/faults.ts";
import { groupRows } from "../../src/cli/view/groups.ts";
import { bytesText, clockLeadMs, clockText } from "../../src/cli/view/machines.ts";
import { agreementRows, linkRows, shortDuration } from "../../src/cli/view/pairs.ts";
import { rateRows, ratesByKeyspace } from "../../src/cli/view/rates.ts";
import { countText, ratesOf } from "../../src/http/dashboard/page/rates.js";
import * as words from "../../src/http/dashboard/page/words.js";
import type { ActiveFault } from "../../src/protocol/fault.ts";
import type { GroupStatus, PeerStatus, Status } from "../../src/protocol/status.ts";
import type { TraceStep } from "../../src/protocol/trace.ts";
import { REQUEST_TIME_BOUNDS_MS } from "../../src/replica/core/request_meter.ts";

// deno-lint-ignore no-boolean-literal-for-arguments
const PLAIN = pc.createColors(false);

const PEER: PeerStatus = {
  id: "r2",
  address: "h:1",
  alive: true,
  recovering: false,
  hints: 0,
  hint_bytes: 0,
};

function statusOf(id: string, fields: Partial<Status>): Status {
  const flags = { ready: true, recovering: false, disk_full: false };
  return {
    id,
    cluster: "lab",
    epoch: "e",
    version: "1",
    uptime_ms: 1000,
    peers: [],
    counters: {},
    ...flags,
    ...fields,
  };
}

function viewsOf(...statuses: readonly Status[]): StatusView[] {
  return statuses.map((status) => ({ replica: { id: status.id, host: "h", port: 1 }, result: ok(status) }));
}

Deno.test("The page formats times, sizes and faults as the client does", () => {
  for (const ms of [0, 999, 1000, 59_999, 60_000, 3_599_000, 3_600_000, 86_400_000, 300_000_000]) {
    const page = [words.shortDuration(ms), words.spanText(ms), words.durationText(ms)];
    assertEquals(page, [shortDuration(ms), spanText(ms), durationText(ms)]);
  }
  for (const bytes of [undefined, 0, 999, 999.6, 99_950, 16_800_000, 84_800_000_000]) {
    assertEquals(words.bytesText(bytes), bytesText(bytes));
  }
  const faults: ActiveFault[] = [
    { kind: "cut", peers: ["r2", "r3"], way: "both", left_ms: 1 },
    { kind: "cut", peers: ["r2"], way: "to", left_ms: 1 },
    { kind: "cut", peers: ["r2"], way: "from", left_ms: 1 },
    { kind: "delay", delay_ms: 50, left_ms: 1 },
    { kind: "drop", percent: 20, left_ms: 1 },
    { kind: "pause", left_ms: 1 },
    { kind: "skew", skew_ms: -300_000, left_ms: 1 },
  ];
  for (const fault of faults) assertEquals(words.faultText(fault), faultText(fault));
});

Deno.test("The page shows links, equal copies and clocks as the client does", () => {
  const peers: PeerStatus[] = [
    { ...PEER, changed_ms_ago: 12_000, agreed_ms_ago: 2000, differed: 3, clock_offset_ms: 5000 },
    { ...PEER, alive: false, changed_ms_ago: 90_000, repair: { keyspace: "main", moved: 12, left: 4 } },
    { ...PEER, alive: false, reached_by: ["r4"], agreed_ms_ago: 1 },
    { ...PEER, compared: "none", agreed_ms_ago: 1, clock_offset_ms: -3000 },
    { ...PEER, agreed_ms_ago: 1 },
    PEER,
  ];
  for (const peer of peers) {
    const status = statusOf("r1", { peers: [peer] });
    // So that the client shows the table of equal copies.
    const other = statusOf("r2", { peers: [{ ...PEER, id: "r1", agreed_ms_ago: 1 }] });
    const views = viewsOf(status, other);
    assertEquals(words.linkText(peer), linkRows(views)[1]![2]);
    assertEquals(words.agreementText(peer), agreementRows(views)[1]![2]);
    assertEquals(words.clockText(status), clockText(clockLeadMs(status)));
  }
  const all = statusOf("r1", { peers });
  assertEquals(words.clockText(all), clockText(clockLeadMs(all)));
});

Deno.test("The page shows the groups of strong keyspaces as the client does", () => {
  const member = (id: string, fields: object): GroupStatus["members"][number] => ({ id, ...fields });
  const group = (fields: Partial<GroupStatus>): GroupStatus => ({
    ...{ keyspace: "ledger", role: "follower", voter: true, term: 4, commit: 9, applied: 8, last: 9, log: 7 },
    members: [
      member("r1", {}),
      member("r2", { match: 7 }),
      member("r3", { heard_ms_ago: 5000, learner: true }),
    ],
    ...fields,
  });
  const elected = { leader: "r1", term: 4, ms_ago: 3000, cause: "cut_off" };
  const cases: GroupStatus[][] = [
    [group({ role: "leader", elected }), group({})],
    [group({ role: "leader", term: 3 }), group({ role: "leader", term: 5 })],
    [group({ role: "pre_candidate" }), group({})],
    [group({ role: "outside", waits_for: ["r1", "r3"] }), group({ role: "outside" })],
  ];
  for (const groups of cases) {
    const members = groups.map((each, index) => ({ id: `r${index + 1}`, group: each }));
    const views = viewsOf(...members.map(({ id, group }) => statusOf(id, { groups: [group] })));
    assertEquals(words.groupCells(members), groupRows(views)[1]!.slice(1));
  }
});

Deno.test("The page warns of differing configurations as the client does", () => {
  const statuses = [
    statusOf("r1", { digest: { a: "1", b: "2" }, peers: [{ ...PEER, alive: false }] }),
    statusOf("r3", { digest: { a: "2" }, peers: [{ ...PEER, address: "h:2" }] }),
  ];
  const texts = words.disagreements(statuses);
  assertEquals([texts, texts.length], [disagreements(statuses), 3]);
});

Deno.test("The page shows the steps of a request as the client does", () => {
  const version = { stamp: 7, origin: "r1.9f", wall_ms: 1 };
  const names = [
    ...["received", "forwarded", "parked", "logged", "confirmed", "stamped", "asked", "not_asked", "stored"],
    ...["owed_kept", "acked", "answered", "refused", "died", "deadline", "level_met", "failed", "repairing"],
    ...["repaired", "owed", "hint_kept", "hint_waits", "hint_dropped", "cut", "of_a_later_version"],
  ];
  for (const what of names) {
    const full: TraceStep = {
      ...{ at_ms: 0, what, replica: "r1", replicas: ["r2", "r3"], level: "QUORUM", required: 2, version },
      ...{ deleted: true, superseded_by: version, recovering: true, code: "timeout", message: "why" },
    };
    for (const step of [full, { at_ms: 0, what, replica: "r1", required: 1 } as TraceStep]) {
      assertEquals(traceLines([step], PLAIN), [`0.000 ms  r1  ${words.stepText(step)}`]);
    }
  }
});

Deno.test("The page shows the rates that client top shows", () => {
  const times = (
    count: number,
  ): number[] => [count, ...REQUEST_TIME_BOUNDS_MS.map((_, index) => index === 6 ? 2 : 0)];
  const at = (uptime_ms: number, ok: number, failed: number): Status =>
    statusOf("r1", { uptime_ms, requests: [{ keyspace: "main", ok, failed, times: times(ok + failed) }] });
  const [before, now] = [at(1000, 10, 1), at(3000, 1210, 4)];
  const look = (status: Status): Map<string, { atMs: number; status: Status }> =>
    new Map([["r1", { atMs: status.uptime_ms, status }]]);
  const view = { keyspaces: [{ name: "main" }], request_time_bounds_ms: REQUEST_TIME_BOUNDS_MS };
  ratesOf({ ...view, replicas: [{ id: "r1", status: before }] });
  const { byReplica, byKeyspace } = ratesOf({ ...view, replicas: [{ id: "r1", status: now }] });
  const [rate] = byKeyspace;
  const shown = [
    rate!.keyspace,
    countText(rate!.perSecond),
    countText(rate!.failedPerSecond),
    rate!.p50,
    rate!.p99,
  ];
  assertEquals(shown, rateRows(ratesByKeyspace(look(before), look(now)))[1]);
  assertEquals(countText(byReplica.get("r1")), "602");
});
