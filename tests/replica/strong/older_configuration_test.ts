/** Old copies of directories, beside strong keyspaces that were created, dropped or purged meanwhile. @module */
import { assertEquals, assertMatch } from "@std/assert";
import type { ClusterTable } from "../../../src/config/agreed.ts";
import { ChangingCluster } from "../../harness/changing_cluster.ts";

const ALL = ["r1", "r2", "r3"];

/** The cluster file, with this many copies of the strong keyspace `locks`. */
function table(replication: number): ClusterTable {
  const locks = { keys: "text", mode: "strong", replication };
  return {
    cluster: "stage",
    default_keyspace: "main",
    replica: ALL.map((id) => ({ id, address: `stage:${id.slice(1)}` })),
    keyspace: { main: { keys: "text" }, ...(replication > 0 && { locks }) },
    settings: {},
  };
}

class Story extends ChangingCluster {
  put(value: string): void {
    assertMatch(this.ask("r1", { op: "put", keyspace: "locks", key: "a", value }), /^written/);
  }

  get(): string {
    return this.ask("r1", { op: "get", keyspace: "locks", key: "a" });
  }

  purge(): void {
    assertEquals(this.propose({ content: table(0), purge: ["locks"] }), undefined);
    this.end();
  }

  /** Copies a directory, and returns a function that puts the copy back. The peers hear of a later start. */
  copy(id: string): () => void {
    const { disk } = this.cluster.stage(id);
    const [entries, configuration] = [new Map(disk.entries), disk.configuration];
    this.restart([id], { isRestored: false });
    return () => {
      this.cluster.crash(id);
      disk.entries.clear();
      for (const [key, value] of entries) disk.entries.set(key, value);
      disk.configuration = configuration;
    };
  }

  restart(ids: readonly string[], flags: { readonly isRestored: boolean }): void {
    for (const id of ids) if (this.cluster.isUp(id)) this.cluster.crash(id);
    for (const id of ids) {
      this.cluster.stage(id).restart(flags);
      this.cluster.start(id);
    }
    this.cluster.tick(5000);
  }

  /** Loses the messages of Raft to and from a replica. */
  isolate(id: string | undefined): void {
    this.isCarried = ({ from, to, message }) =>
      from !== id && to !== id || !["group", "beat", "beat_ack"].includes(message.type);
  }
}

for (const was of ["not yet created", "dropped", "purged"]) {
  Deno.test(`H32: a copy from a time when a keyspace was ${was} has no vote in it`, () => {
    for (const isRestored of [false, true]) {
      for (const isDroppedAgain of [false, true]) {
        const story = new Story(table(was === "not yet created" ? 0 : 3));
        if (was === "dropped") story.change(table(0));
        if (was === "purged") story.purge();
        const putBack = story.copy("r3");
        story.change(table(3));
        story.put("old");
        story.cluster.tick(1000);
        story.isolate("r2");
        story.cluster.tick(3000);
        story.put("new");
        if (isDroppedAgain) story.change(table(0));
        story.isolate("r1");
        putBack();
        story.restart(["r3"], { isRestored });
        // The flag may still be there at the next start, when the directory has the newest configuration.
        if (isDroppedAgain) story.restart(["r3"], { isRestored });
        if (isDroppedAgain) story.change(table(3));
        story.restart(["r3"], { isRestored: false });
        story.isolate(undefined);
        story.cluster.tick(5000);
        assertMatch(story.get(), /^value new/, JSON.stringify({ isRestored, isDroppedAgain }));
        // Once it has caught up, it votes, also after a restart.
        story.isolate("r2");
        story.restart(["r3"], { isRestored: false });
        story.put("last");
      }
    }
  });
}

Deno.test("A keyspace that was dropped before all directories were restored returns by itself", () => {
  const story = new Story(table(3));
  story.put("kept");
  story.change(table(0));
  story.restart(ALL, { isRestored: true });
  story.change(table(3));
  assertMatch(story.get(), /^value kept/);
});

Deno.test("After a restore and a purge, a keyspace begins by itself, also on replicas that it had left", () => {
  const story = new Story(table(3));
  story.change(table(1));
  story.restart(ALL, { isRestored: true });
  story.purge();
  story.change(table(3));
  story.put("first");
});
