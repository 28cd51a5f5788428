/** Tests of `src/sim/programs/call_recorder.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import { fail, ok } from "../../../src/base/failure.ts";
import type { Operation } from "../../../src/checker/history/history.ts";
import { type ClusterConfig, parseClusterConfig } from "../../../src/config/cluster.ts";
import type { Receipt } from "../../../src/protocol/reply.ts";
import { CallRecorder, type OnEnded } from "../../../src/sim/programs/call_recorder.ts";
import { StoredWrites } from "../../../src/sim/programs/stored_writes.ts";
import { stepOf } from "../../../src/sim/scenario/draw_expiry.ts";
import { EventQueue } from "../../../src/sim/world/event_queue.ts";

function configWith(keyspace: Record<string, unknown>): ClusterConfig {
  const config = parseClusterConfig({
    cluster: "test",
    default_keyspace: "main",
    replica: [{ id: "r1", address: "sim:1" }],
    keyspace: { main: {}, ...keyspace },
  });
  assert(config.ok);
  return config.value;
}

for (const moment of ["begins", "is sent"]) {
  Deno.test(`A get is recorded with its siblings, although their keyspace is dropped before it ${moment}`, () => {
    const configs = [configWith({ carts: { keys: "text", siblings: true } })];
    const recorded: Operation[] = [];
    const recorder = new CallRecorder({
      program: 1,
      hasSession: false,
      stored: new StoredWrites(new EventQueue(), () => undefined),
      nowMs: () => 0,
      config: () => configs.at(-1)!,
      configs,
      record: (_, operation) => recorded.push(operation),
    });
    const version = { stamp: 2, origin: "r1.00000001", wall_ms: 0 };
    const siblings = [{ ...version, value: "tea" }, { ...version, stamp: 1, value: "milk" }];
    const receipt: Receipt = {
      coordinator: "r1",
      keyspace: "carts",
      level: "ONE",
      required: 1,
      copies: 1,
      acked: ["r1"],
      owed: [],
      repaired: [],
      version,
      context: "both",
    };

    if (moment === "begins") configs.push(configWith({}));
    const { request, end } = recorder.begin(
      { ...stepOf("carts", "ann"), atMs: 0, client: 1 },
      () => ({ limitMs: 1000, hasDefaultLimit: false, pausedMs: 0, standstills: [] }),
      () => {},
    );
    if (moment === "is sent") configs.push(configWith({}));
    recorder.onSend({ request, replica: "r1" })(ok({ kind: "value", value: "tea", siblings, receipt }));
    end(ok({ kind: "value", value: "tea", receipt }));

    assertEquals(recorded[0]!.siblings?.map(({ value }) => value), ["tea", "milk"]);
  });
}

function recorderWith(report: (replica: string) => void): CallRecorder {
  const config = configWith({});
  return new CallRecorder({
    program: 1,
    hasSession: false,
    stored: new StoredWrites(new EventQueue(), () => undefined),
    nowMs: () => 0,
    config: () => config,
    configs: [config],
    record(): void {},
    report,
  });
}

function beginPut(recorder: CallRecorder, value: string, done: OnEnded): ReturnType<CallRecorder["begin"]> {
  return recorder.begin(
    { ...stepOf("main", "ann"), op: "put", value, atMs: 0, client: 1 },
    () => ({ limitMs: 1000, hasDefaultLimit: false, pausedMs: 0, standstills: [] }),
    done,
  );
}

Deno.test("A put that fails as definite is reported if one of its requests is unanswered", () => {
  const reports: string[] = [];
  const recorder = recorderWith((replica) => reports.push(replica));
  const refusal = fail({ code: "unavailable", message: "too few replicas" } as const);
  const put = (value: string, silent: readonly string[]): void => {
    const { request, end } = beginPut(recorder, value, () => {});
    for (const replica of silent) recorder.onSend({ request, replica });
    recorder.onSend({ request, replica: "r1" })(refusal);
    end(refusal);
  };
  put("tea", []);
  assertEquals(reports, []);
  put("milk", ["r2"]);
  assertEquals(reports, ["r2"]);
});

Deno.test("A call has met a clock skew only if one of its own requests was refused for it", () => {
  const recorder = recorderWith(() => {});
  const met: Record<string, boolean> = {};
  const codes = ["clock_skew", "unavailable"] as const;
  const puts = codes.map((code) => ({
    code,
    ...beginPut(recorder, code, (_, { hasMetClockSkew }) => met[code] = hasMetClockSkew),
  }));
  for (const { code, request } of puts) {
    recorder.onSend({ request, replica: "r1" })(fail({ code, message: "refused" }));
  }
  for (const { end } of puts) end(fail({ code: "timeout", message: "no answer" }));
  assertEquals(met, { clock_skew: true, unavailable: false });
});
