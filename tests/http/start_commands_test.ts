import { assertEquals } from "@std/assert";
import { usualCommand } from "../../src/cli/replica/start_line.ts";
import { shellWord } from "../../src/base/shell_word.ts";
import type { ClusterConfig } from "../../src/config/cluster.ts";
import { startCommand } from "../../src/http/dashboard/start_commands.ts";
import type { Status } from "../../src/protocol/status.ts";

Deno.test("The dashboard's start command names a local cluster as the command of a peer does", () => {
  const path = import.meta.filename!;
  for (const data of ["/srv/data", "/srv/r1/Ada's data"]) {
    const flags = new Map([["id", "r1"], ["log-format", "json"]]);
    const command = usualCommand(flags, new Map(), { path, dataDirectory: `${data}/r1` });
    const statuses = [{ id: "r1", start: { command } } as Status];
    assertEquals(
      startCommand("r2", { local: { mark: {} } } as ClusterConfig, statuses),
      `quartet replica --local restart r2 --config ${shellWord(path)} --data ${shellWord(data)}`,
    );
  }
});
