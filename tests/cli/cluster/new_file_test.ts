/** Tests of the file that `client init` and `replica --local` write, and the errors of `init`. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { startLines } from "../../../src/cli/cluster/init.ts";
import { parseConfigText } from "../../../src/config/file/config_file.ts";
import { newClusterFile } from "../../../src/cli/cluster/new_file.ts";
import { remoteMember } from "../../../src/cli/cluster/running_cluster.ts";
import { MEMBERS_MAX } from "../../../src/protocol/limits.ts";
import { runQuartet } from "../../harness/processes.ts";

Deno.test("A new cluster file is valid for every number of replicas, also with all its comments as options", () => {
  for (let count = 1; count <= MEMBERS_MAX; count++) {
    const text = newClusterFile(count, { hasFaults: false });
    const options = text.replaceAll(/^# (?=[a-z_]+ = )/gm, "");
    assert(options !== text);
    for (const each of [text, options]) {
      const config = parseConfigText(each, "new.toml");
      assert(config.ok, `${count}: ${config.ok ? "" : config.failure.join("\n")}`);
      assertEquals(config.value.members.length, count);
      assertEquals(config.value.faults, each === options);
      assertEquals(remoteMember(config.value.members), undefined);
    }
    for (const line of text.split("\n")) assert(line.length <= 110, line);
  }
});

Deno.test("A client without a cluster file recognizes members on other machines", () => {
  const here = { id: "r1", host: "127.0.0.1", port: 7411 };
  const remote = { id: "r2", host: "192.0.2.7", port: 7411 };
  assertEquals(remoteMember([here, remote]), remote);
  assertEquals(remoteMember([here, { ...here, host: "::1" }, { ...here, host: "localhost" }]), undefined);
});

Deno.test("client init prints the file with --stdout, and refuses a wrong number and an existing file", async () => {
  const shown = await runQuartet(["client", "init", "--replicas", "5", "--stdout"]);
  assertEquals([shown.code, shown.stdout, shown.stderr], [0, newClusterFile(5, { hasFaults: false }), ""]);
  const cases: readonly (readonly [string[], string])[] = [
    [[], "cluster.toml already exists, and was not changed"],
    [["--replicas", "0"], "--replicas 0: not a number of replicas; allowed: 1 to 64"],
    [["--replicas", "65"], "--replicas 65: not a number of replicas; allowed: 1 to 64"],
    [["5"], "write --replicas 5"],
    [["--connect", "127.0.0.1:1"], "init takes no --connect"],
  ];
  for (const [args, expected] of cases) {
    const { code, stderr } = await runQuartet(["client", "init", ...args]);
    assertEquals(code, 2);
    assertStringIncludes(stderr, expected);
  }
});

Deno.test("init starts a replica on all addresses only if it has a host name", () => {
  const [named, numbered, , note] = startLines(["lab1", "10.0.0.2"]).split("\n");
  assertEquals(named, "  quartet replica --id r1 --listen 0.0.0.0    on lab1");
  assertEquals(numbered, "  quartet replica --id r2    on 10.0.0.2");
  assertStringIncludes(note!, "[::]");
  assertEquals(startLines(["fd00::1"]), "  quartet replica --id r1    on fd00::1");
});
