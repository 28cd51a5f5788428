/** Tests of the `.gitignore` in the data directory of a local cluster. @module */
import { existsSync } from "node:fs";
import { assert, assertEquals, assertMatch } from "@std/assert";
import { join } from "@std/path";
import { clean, type ClusterSetup, createDataDirectory } from "../../../src/cli/local/data_directory.ts";
import { configOf } from "../../harness/replica_stage.ts";

function directoryTest(
  name: string,
  body: (data: string, cleanAll: () => Promise<string>) => Promise<void>,
): void {
  Deno.test(name, async () => {
    const parent = await Deno.makeTempDir();
    const dataDirectory = join(parent, "data");
    const setup = { dataDirectory, configFile: join(parent, "cluster.toml"), config: configOf({}) };
    try {
      await body(dataDirectory, () => clean(setup as ClusterSetup, []));
    } finally {
      await Deno.remove(parent, { recursive: true });
    }
  });
}

directoryTest(
  "Git ignores a new data directory, until clean leaves nothing else in it",
  async (data, cleanAll) => {
    await createDataDirectory(data);
    Deno.mkdirSync(join(data, "r1"));
    Deno.writeTextFileSync(join(data, "notes.txt"), "");
    await cleanAll();
    assertMatch(Deno.readTextFileSync(join(data, ".gitignore")), /^\*$/m);
    Deno.removeSync(join(data, "notes.txt"));
    await cleanAll();
    assert(!existsSync(data));
  },
);

directoryTest(
  "A user's directory gets no .gitignore, and a user's .gitignore stays",
  async (data, cleanAll) => {
    Deno.mkdirSync(data);
    await createDataDirectory(data);
    assertEquals([...Deno.readDirSync(data)], []);
    Deno.writeTextFileSync(join(data, ".gitignore"), "*\n");
    await createDataDirectory(data);
    await cleanAll();
    assertEquals(Deno.readTextFileSync(join(data, ".gitignore")), "*\n");
  },
);
