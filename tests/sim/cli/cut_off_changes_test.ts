/** Tests of the commands that change the configuration, while the first replica reaches no majority. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { changeBesideMove } from "../../../src/cli/cluster/change.ts";
import { propose } from "../../../src/cli/cluster/change_proposal.ts";
import { wholeConfiguration } from "../../../src/cli/cluster/newest.ts";
import { Output } from "../../../src/cli/text/output.ts";
import type { Call } from "../../../src/cli/text/verb.ts";
import { orThrow } from "../../../src/client/library/quartet_error.ts";
import { membersOf } from "../../../src/config/agreed.ts";
import { inLab } from "../../harness/lab.ts";
import type { Lab } from "../../harness/operator/lab.ts";
import { runClient } from "../../harness/operator/terminal.ts";

const PLAN = { founderCount: 3, keyspaces: { items: 2 } };
const TOKEN = { shop: { hash: "1".repeat(64), read: [], write: [], monitor: true } };

/** Cuts the first replica off from the others, in one direction or in both. */
function cut({ network, members: [first, ...others] }: Lab, way: "to" | "from" | "both"): void {
  for (const { id } of others) {
    if (way !== "from") network.block(first!.id, id);
    if (way !== "to") network.block(id, first!.id);
  }
}

async function withCall(lab: Lab, steps: (call: Call) => Promise<void>): Promise<void> {
  const call = { caller: lab.callerOf(lab.file), output: new Output({ isJson: true }), timeoutMs: 20_000 };
  await steps(call).finally(() => call.caller.close());
}

async function assertDone(lab: Lab, command: string): Promise<void> {
  const { ok, message } = await runClient(lab, command, 30_000);
  assert(ok, `${command}: ${message}`);
}

const FAULTS: Record<string, (lab: Lab) => void> = {
  "is cut off": (lab) => cut(lab, "both"),
  "cannot send": (lab) => cut(lab, "to"),
  "cannot receive": (lab) => cut(lab, "from"),
  "is frozen": (lab) => lab.members[0]!.replica.pause(),
  "lags by seconds": ({ network }) => {
    for (const id of ["r2", "r3"]) network.slow(id, "r1", 4000);
  },
  "reaches only r3": ({ network }) => {
    network.block("r1", "r2");
    network.block("r2", "r1");
  },
};

for (const [fault, strike] of Object.entries(FAULTS)) {
  Deno.test(`The configuration can be changed while r1 ${fault}`, () =>
    inLab(PLAN, async (lab) => {
      strike(lab);
      // The first change begins before the fault is detected, and at the later ones r1 has an outdated configuration.
      await assertDone(lab, "setting hints_per_second 7");
      await assertDone(lab, "keyspace create drafts");
      await assertDone(lab, "member remove r1 --gone --fewer-copies --yes");
      assertEquals(membersOf(lab.newest.value), ["r2", "r3"]);
    }));
}

Deno.test("A token is changed although the replica that reported the configuration has frozen since", () =>
  inLab(PLAN, (lab, [r1]) =>
    withCall(lab, async (call) => {
      const base = orThrow(await wholeConfiguration(call));
      r1.replica.pause();
      const request = { op: "configure", number: base.number, content: base.content, tokens: TOKEN } as const;
      orThrow(await propose(call, base, request, call.caller.clock.nowMs() + 10_000));
      assertEquals(lab.newest.value.tokens, TOKEN);
    })));

Deno.test("A change that another has overtaken is repeated, although r1 knows of neither", () =>
  inLab(PLAN, (lab) =>
    withCall(lab, async (call) => {
      const base = orThrow(await wholeConfiguration(call));
      cut(lab, "both");
      for (const change of [{ certificates: ["first"] }, { tokens: TOKEN }]) {
        const request = { op: "configure", number: base.number, content: base.content, ...change } as const;
        orThrow(await propose(call, base, request, call.caller.clock.nowMs() + 10_000));
      }
      assertEquals([lab.newest.value.certificates, lab.newest.value.tokens], [["first"], TOKEN]);
    })));

Deno.test("A restore records its keyspaces during a move that waits for the cut-off r1", () =>
  inLab(PLAN, (lab) =>
    withCall(lab, async (call) => {
      cut(lab, "both");
      const { error, message } = await runClient(lab, "member remove r1 --yes");
      assertEquals(error, "timeout", String(message));
      const base = orThrow(await wholeConfiguration(call));
      const content = { ...base.content, settings: { ...base.content.settings!, hints_per_second: 7 } };
      orThrow(await changeBesideMove(call, base, { content }));
    })));

Deno.test("Without a cluster file, a change goes to the majority, and is not forced on the cut-off replica", () =>
  inLab({ founderCount: 3, keyspaces: {}, copies: 2 }, async (lab) => {
    cut(lab, "both");
    await lab.pause(5000);
    await assertDone(lab, "setting hints_per_second 7");
    assertEquals(lab.newest.value.forced, undefined);
  }));

Deno.test("If the replicas answer but do not reach each other, the advice is not --force, which would be refused", () =>
  inLab(PLAN, async (lab) => {
    cut(lab, "both");
    lab.network.block("r2", "r3");
    await lab.pause(5000);
    const { error, message, remedy } = await runClient(lab, "member remove r1 --yes", 30_000);
    assertEquals([error, remedy], ["unavailable", undefined]);
    assertMatch(String(message), /r1 r2 r3 answer, but/);
  }));
