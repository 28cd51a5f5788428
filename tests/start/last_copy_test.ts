/** Tests of `src/start/last_copy.ts`. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { lastCopyProblem } from "../../src/start/last_copy.ts";
import { parseClusterConfig } from "../../src/config/cluster.ts";
import { CONFIGURATION_FILE, encodeStored } from "../../src/replica/configuration/stored.ts";
import { IDENTITY_FILES } from "../../src/storage/identity.ts";
import { MANIFEST } from "../../src/storage/manifest.ts";
import { siteAt } from "../../src/start/site.ts";
import { type ByteString, encodeText } from "../../src/base/bytes.ts";
import { keyspacesOf } from "../../src/placement/keyspace.ts";
import { dataKey } from "../../src/placement/store_keys.ts";
import { StoredDirectory } from "../cli/replica/stored_directory.ts";

function contentOf(id: string): Record<string, unknown> {
  return {
    cluster: "lab",
    replica: [{ id, address: "127.0.0.1:1" }],
    keyspace: { main: { replication: 1 } },
  };
}

Deno.test("--rebuild protects the only copy of a member, but not that of a replica that was removed", async () => {
  const dataDirectory = await Deno.makeTempDir();
  const config = parseClusterConfig(contentOf("r1"));
  assert(config.ok);
  const problemWith = async (member: string): Promise<string | undefined> => {
    const vote = { chosen: { number: 4, value: { content: contentOf(member) } } };
    await Deno.writeFile(
      join(dataDirectory, CONFIGURATION_FILE),
      encodeStored({ vote, file: contentOf("r1") }),
    );
    return (await lastCopyProblem({ config: config.value, id: "r1", site: siteAt(dataDirectory) }, []))
      ?.message;
  };
  try {
    await Deno.writeTextFile(join(dataDirectory, MANIFEST), "damaged");
    assertStringIncludes(await problemWith("r1") ?? "", "last copy of keys of main");
    assertEquals(await problemWith("r2"), undefined);
  } finally {
    await Deno.remove(dataDirectory, { recursive: true });
  }
});

for (const mode of ["strong", "eventual"]) {
  Deno.test(`--rebuild protects a copy that a leaving replica has not handed over yet: ${mode}`, async () => {
    const dataDirectory = await Deno.makeTempDir();
    const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
    const absent = { id: "r2", address: `127.0.0.1:${listener.addr.port}` };
    listener.close();
    const former = { ...contentOf("r1"), keyspace: { main: { mode, replication: 1 } } };
    const config = parseClusterConfig(former);
    assert(config.ok);
    const value = { content: { ...former, replica: [absent] }, former, step: "hand over" } as const;
    try {
      await Deno.writeTextFile(join(dataDirectory, MANIFEST), "damaged");
      await Deno.writeFile(
        join(dataDirectory, CONFIGURATION_FILE),
        encodeStored({ vote: { chosen: { number: 4, value } }, file: former }),
      );
      const start = { config: config.value, id: "r1", site: siteAt(dataDirectory) };
      const { message = "" } = await lastCopyProblem(start, []) ?? {};
      assertStringIncludes(message, "last copy of keys of main, and has changed nothing: r2 did not answer");
      assertStringIncludes(message, "start it without --rebuild, and let the move end");
      assertEquals(await lastCopyProblem(start, ["main"]), undefined);
    } finally {
      await Deno.remove(dataDirectory, { recursive: true });
    }
  });
}

Deno.test("--rebuild protects a strong keyspace that has moved away, but is still in the directory", async () => {
  const listeners = [1, 2].map(() => Deno.listen({ hostname: "127.0.0.1", port: 0 }));
  const replica = [1, 2].map((n) => ({ id: `r${n}`, address: `127.0.0.1:${listeners[n - 1]!.addr.port}` }));
  for (const listener of listeners) listener.close();
  const keyspace = { main: { mode: "strong", keys: "text", replication: 1 } };
  const content = { cluster: "lab", replica, keyspace };
  const config = parseClusterConfig(content);
  assert(config.ok);
  const main = keyspacesOf(config.value).get("main")!;
  const key = "k" as ByteString;
  const id = main.isStoredBy("r1", key) ? "r2" : "r1";
  const problemWith = async (name: string): Promise<string> => {
    const writes = [{ key: dataKey(name, key), value: encodeText("v") }];
    await using stored = await StoredDirectory.write([writes], (_key, _old, value) => value);
    const vote = { chosen: { number: 4, value: { content } } };
    await Deno.writeFile(stored.file(CONFIGURATION_FILE), encodeStored({ vote, file: content }));
    for (const file of IDENTITY_FILES) await Deno.remove(stored.file(file));
    const start = { config: config.value, id, site: siteAt(stored.path) };
    assertEquals(await lastCopyProblem(start, ["main"]), undefined);
    return (await lastCopyProblem(start, []))?.message ?? "none";
  };
  assertStringIncludes(
    await problemWith("main"),
    "last copy of keys of main, and has changed nothing: keys of main have moved",
  );
  assertEquals(await problemWith("other"), "none");
});
