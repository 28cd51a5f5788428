/** Tests of `src/host/host.ts`: its start, and a removed data directory. @module */
import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { Connection } from "../../src/client/connection.ts";
import { Host } from "../../src/host/host.ts";
import { isDefinite } from "../../src/protocol/failure.ts";
import { unless } from "../harness/abilities.ts";
import { eventually } from "../../src/testing/eventually.ts";
import { configOf, freePorts } from "../transport/fake_replica.ts";

const NOTICED_WITHIN_MS = 10_000;

Deno.test({
  ...unless(
    Deno.build.os === "windows" ? "Windows has no modes" : undefined,
    "a start that fails at a warning releases the data directory",
  ),
  fn: async () => {
    const dataDirectory = await Deno.makeTempDir();
    await Deno.chmod(dataDirectory, 0o755);
    const config = configOf({ ports: freePorts("r1") });
    const start = (write: () => void): Promise<Host> =>
      Host.start({ config, id: "r1", dataDirectory, log: { write }, halt: () => {} });
    await assertRejects(
      () =>
        start(() => {
          throw new Error("no room for the warning");
        }),
      Error,
      "no room for the warning",
    );
    const host = await start(() => {});
    await host.stop();
    await Deno.remove(dataDirectory, { recursive: true });
  },
});

Deno.test({
  ...unless(
    Deno.build.os === "windows" ? "Windows does not remove open files" : undefined,
    "a replica without its directory acknowledges nothing, tells clients the reason, and is dead for its peers",
  ),
  fn: async () => {
    const parent = await Deno.makeTempDir();
    const ports = freePorts("r1", "r2", "h1");
    const config = configOf({ ports: { r1: ports.r1, r2: ports.r2 } });
    const members = config.members.map((member) =>
      member.id === "r1" ? { ...member, http: { host: "127.0.0.1", port: ports.h1 } } : member
    );
    const logged: string[] = [];
    const lost: string[] = [];
    const start = (id: string): Promise<Host> =>
      Host.start({
        config: { ...config, members },
        id,
        dataDirectory: join(parent, id),
        log: {
          write: (_level, text, fields) => logged.push(`${id} ${text} ${JSON.stringify(fields ?? {})}`),
        },
        halt: (cause) => lost.push(`halted: ${cause}`),
        onLost: (text) => lost.push(text),
      });
    const hosts = await Promise.all([start("r1"), start("r2")]);
    try {
      await Promise.all(hosts.map(({ ready }) => ready));
      const put = async (
        level: string,
        id: "r1" | "r2" = "r1",
      ): Promise<ReturnType<Connection["request"]>> => {
        const connection = await Connection.open({ host: "127.0.0.1", port: ports[id], timeoutMs: 3000 });
        const request = { op: "put", key: 1, value: "x", level } as const;
        const result = await connection.request(request as never, { timeoutMs: 3000 });
        connection.close();
        return result;
      };
      await eventually(async () => (await put("ALL")).ok, { withinMs: 5000, what: "a put on both replicas" });

      // A client writes all the time: no put is acknowledged after the loss was noticed.
      // An answer that has left before may still arrive until the first put is refused.
      const late: unknown[] = [];
      let isWriting = true;
      let isRefusing = false;
      const writer = (async () => {
        while (isWriting) {
          const wasLost = lost.length > 0;
          const result = await put("ONE").catch(() => undefined);
          if ((wasLost || isRefusing) && result?.ok) late.push(result);
        }
      })();
      // The directory disappears in one step. Why: halfway through a removal, only some files are missing.
      await Deno.rename(join(parent, "r1"), join(parent, "removed"));
      await Deno.remove(join(parent, "removed"), { recursive: true });
      await eventually(() => lost.length > 0, { withinMs: NOTICED_WITHIN_MS, what: "the loss is noticed" });
      const refused = await eventually(async () => {
        const result = await put("ONE");
        return !result.ok && result;
      }, { withinMs: NOTICED_WITHIN_MS, what: "a put is refused" });
      isRefusing = true;
      const { code, elsewhere } = refused.failure;
      assertEquals([code, elsewhere, isDefinite(refused.failure)], ["unavailable", true, true]);
      assertStringIncludes(
        refused.failure.message,
        `r1 has stopped serving: the data directory ${parent}/r1 no longer exists`,
      );
      assertEquals(lost, [refused.failure.message]);

      isWriting = false;
      await writer;
      assertEquals(late, []);

      const other = await eventually(async () => {
        const result = await put("ALL", "r2");
        return !result.ok && result;
      }, { withinMs: NOTICED_WITHIN_MS, what: "r2 counts r1 as down" });
      assertEquals(other.failure.code, "unavailable");
      assert((await put("ONE", "r2")).ok);
      await eventually(
        () => logged.some((line) => line.startsWith("r2 no link") && line.includes("no longer exists")),
        {
          withinMs: NOTICED_WITHIN_MS,
          what: "the log of r2 has the reason",
        },
      );

      for (const path of ["/readyz", "/v1/status", "/kv-store/1"]) {
        const answer = await fetch(`http://127.0.0.1:${ports.h1}${path}`);
        assertEquals(answer.status, 503, path);
        assertStringIncludes(await answer.text(), "no longer exists");
      }
    } finally {
      await Promise.all(hosts.map((host) => host.stop()));
      await Deno.remove(parent, { recursive: true });
    }
    assertEquals(lost.length, 1);
  },
});

Deno.test("an HTTP request that outlasts the replica gets its status without a read of the closed store", async () => {
  const dataDirectory = await Deno.makeTempDir();
  const ports = freePorts("r1");
  const config = configOf({ ports });
  const host = await Host.start({
    config,
    id: "r1",
    dataDirectory,
    log: { write: () => {} },
    halt: () => {},
  });
  try {
    await host.ready;
    const connection = await Connection.open({ host: "127.0.0.1", port: ports.r1, timeoutMs: 10_000 });
    // The put replaces the oldest tombstone, so that the next full status must search the store for the other one.
    const requests = [
      { op: "delete", key: 1 },
      { op: "delete", key: 2 },
      { op: "put", key: 1, value: "x" },
    ] as const;
    for (const request of requests) assert((await connection.request(request, { timeoutMs: 10_000 })).ok);
    connection.close();
  } finally {
    await host.stop();
    await Deno.remove(dataDirectory, { recursive: true });
  }
  // The routes read this getter. One that adds a member keeps polling it after its connection has closed.
  assertEquals(host.status.peers, []);
});
