/** A directory whose files are copies counts and votes only when it has heard every peer (H32). @module */
import {
  assert,
  assertEquals,
  assertMatch,
  assertNotEquals,
  assertNotMatch,
  assertStringIncludes,
} from "@std/assert";
import { decodeText } from "../../../src/base/bytes.ts";
import { SHOW_STATUS } from "../../../src/protocol/remedy.ts";
import type { Request } from "../../../src/protocol/request.ts";
import { RENEWAL_MS } from "../../../src/replica/birth_file.ts";
import { BIRTH_FILE } from "../../../src/replica/directory/lineage.ts";
import type { Health } from "../../../src/view/health.ts";
import { inLab } from "../../harness/lab.ts";
import { CALM } from "../../harness/operator/conditions.ts";
import type { Lab } from "../../harness/operator/lab.ts";
import type { Machine } from "../../harness/operator/machine.ts";
import { replaceDirectory } from "../../harness/operator/steps.ts";
import { runClient } from "../../harness/operator/terminal.ts";

const WITH_BIRTHS = { ...CALM, disk: { ...CALM.disk, birthTimes: true } };

function test(name: string, steps: Parameters<typeof inLab>[1], founderCount = 3): void {
  const keyspaces = { ledger: founderCount, items: founderCount };
  Deno.test(name, () => inLab({ founderCount, keyspaces }, steps, WITH_BIRTHS));
}

/** Whether a strong put, a put at `QUORUM` and a change of the configuration succeed through this replica. */
async function served(lab: Lab, { id }: Machine): Promise<string[]> {
  const requests: Record<string, Request> = {
    strong: { op: "put", keyspace: "ledger", key: "k", value: "v" },
    quorum: { op: "put", keyspace: "items", key: "k", value: "v", level: "QUORUM" },
  };
  const caller = lab.callerOf(lab.file);
  const done: string[] = [];
  for (const [name, request] of Object.entries(requests)) {
    if ((await caller.ask(id, request)).result.ok) done.push(name);
  }
  caller.close();
  const timeoutMs = 3000 + Math.round(lab.world.queue.nowMs / 1000);
  const { ok } = await runClient(lab, `setting request_timeout_ms ${timeoutMs} --coordinator ${id}`);
  return ok ? [...done, "change"] : done;
}

const ALL = ["strong", "quorum", "change"];

async function restart(lab: Lab, ...machines: Machine[]): Promise<void> {
  for (const machine of machines) machine.start();
  await lab.pause(4000);
}

/** Copies the directories to new disks. */
async function move(lab: Lab, ...machines: Machine[]): Promise<void> {
  for (const machine of machines) machine.stop();
  for (const machine of machines) replaceDirectory(lab, machine, "is moved", machine.snapshot());
  await restart(lab, ...machines);
}

test(
  "H32: an old copy forms no quorum while the only witness is down, also after a restart",
  async (lab, [r1, r2, r3]) => {
    r2.stop();
    r3.stop();
    const copy = r3.snapshot();
    await restart(lab, r3);
    assertEquals(await served(lab, r1), ALL);
    r1.stop();
    replaceDirectory(lab, r3, "is put back", copy);
    await restart(lab, r2, r3);
    assertEquals(await served(lab, r2), []);
    await restart(lab, r3);
    assertEquals(await served(lab, r3), []);
    await restart(lab, r1);
    assertEquals(await served(lab, r3), ALL);
  },
);

/** The file that a copy of the directory would have now. */
function birthOf({ replica }: Machine): string {
  return decodeText(replica.disk.peek(BIRTH_FILE));
}

test(
  "H32: a replica that writes outdates each copy within a minute, and at a clean stop",
  async (lab, [r1, , r3]) => {
    const first = birthOf(r3);
    assertEquals(await served(lab, r1), ALL);
    await lab.pause(RENEWAL_MS);
    const second = birthOf(r3);
    assertNotEquals(second, first);
    r3.replica.stop(() => {});
    await lab.pause(2000);
    assertNotEquals(birthOf(r3), second);
  },
);

test(
  "A cluster that is moved to new disks serves, and later needs only a majority",
  async (lab, [r1, r2, r3]) => {
    await move(lab, r1, r2, r3);
    assertEquals(await served(lab, r3), ALL);
    r1.stop();
    await restart(lab, r2, r3);
    r3.stop("power");
    await restart(lab, r3);
    assertEquals(await served(lab, r3), ALL);
  },
);

test("A single replica that is moved serves", async (lab, [r1]) => {
  await move(lab, r1);
  assertEquals(await served(lab, r1), ALL);
}, 1);

test(
  "A replica that is moved while a member is down counts by the advice of status",
  async (lab, [r1, r2, r3]) => {
    r1.stop();
    await move(lab, r3);
    const { problems } = (await runClient(lab, "status")).health as Health;
    assertStringIncludes(problems.join(), `stop r3, remove the file "${BIRTH_FILE}" from the directory`);
    r3.stop();
    await r3.replica.disk.remove(BIRTH_FILE);
    await restart(lab, r3);
    assertEquals(await served(lab, r2), ALL);
  },
);

test(
  "While a moved replica awaits a member, strong requests do not blame an election",
  async (lab, machines) => {
    const [r1, r2, r3] = machines;
    r1.stop();
    await move(lab, r3);
    const caller = lab.callerOf(lab.file);
    for (const { id } of [r2, r3]) {
      const { result } = await caller.ask(
        id,
        { op: "put", keyspace: "ledger", key: "k", value: "v" },
        20_000,
      );
      assert(!result.ok);
      const { message, remedy } = result.failure;
      assertMatch(message, /not all of them can vote.*r3 runs on a copy.*start r1.*remove the file "birth"/);
      assertNotMatch(message, /election|slow|try again/);
      assertEquals(remedy, SHOW_STATUS);
    }
    caller.close();
    await restart(lab, r1);
    assertEquals(await served(lab, r2), ALL);
  },
);

test("A copy that proposes a change takes the --force that it advises", async (lab, [r1, r2, r3]) => {
  replaceDirectory(lab, r3, "is lost for good");
  r3.isLost = true;
  await move(lab, r1);
  const { ok, message } = await runClient(lab, "member remove r3 --gone --fewer-copies --yes --force");
  assert(ok, `${message}`);
  await lab.pause(3000);
  assertEquals(await served(lab, r2), ALL);
});

test("A copy stops waiting for a member that is removed", async (lab, [r1, r2, r3]) => {
  replaceDirectory(lab, r1, "is lost for good");
  r1.isLost = true;
  await move(lab, r3);
  const removal = "member remove r1 --gone --fewer-copies --yes";
  const refused = await runClient(lab, removal);
  const [beforeForce] = `${refused.message}`.split("--force");
  assertStringIncludes(beforeForce!, `stop r3, remove the file "${BIRTH_FILE}" from the directory`);
  assertStringIncludes(JSON.stringify(refused.remedy), "--force");
  const { ok, message } = await runClient(lab, `${removal} --force`);
  assert(ok, `${message}`);
  await lab.pause(3000);
  assertEquals(await served(lab, r2), ALL);
});
