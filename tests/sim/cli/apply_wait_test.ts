/** `apply` says ok if, and only if, the cluster runs what the file says. @module */
import { assertEquals } from "@std/assert";
import { fileOf } from "../../../src/testing/operator/plan.ts";
import { runClient } from "../../../src/testing/operator/terminal.ts";
import { memberTables } from "../../../src/config/agreed.ts";
import { inLab } from "../../harness/lab.ts";

const PLAN = { founderCount: 3, keyspaces: { items: 2 } };

Deno.test("apply reports no conflict for a list of http_hosts", () =>
  inLab(PLAN, async (lab) => {
    for (const name of ["one.example", "two.example"]) {
      const replica = memberTables(lab.file.content).map((member, at) => ({
        ...member,
        http: `10.0.0.${at + 1}:8080`,
        http_hosts: [name],
      }));
      lab.file = fileOf({ ...lab.file.content, replica })!;
      const { ok, message } = await runClient(lab, "apply --yes");
      assertEquals([ok, message], [true, undefined]);
    }
  }));

Deno.test("A repeated apply waits for the move, and fails if the move is cancelled", () =>
  inLab(PLAN, async (lab, [, , , r4]) => {
    const replica = [...memberTables(lab.file.content), { id: r4.id, address: `${r4.host}:7411` }];
    lab.file = r4.file = fileOf({ ...lab.file.content, replica })!;
    const apply = async (flags = "--yes"): Promise<unknown> =>
      (await runClient(lab, `apply ${flags}`)).error ?? "ok";
    assertEquals([await apply(), await apply(), await apply("--dry-run")], ["timeout", "timeout", "ok"]);
    const cancelled = lab.pause(1000).then(() => apply("--cancel --yes"));
    assertEquals([await apply(), await cancelled], ["conflict", "ok"]);
    assertEquals(await apply(), "timeout");
    r4.start();
    assertEquals([await apply(), lab.newest.value.step], ["ok", undefined]);
  }));
