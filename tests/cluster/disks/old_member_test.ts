/** The member of a dropped strong keyspace, in a directory that went back (H32), also beside release 0.8.0. @module */
import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { eventually } from "../../../src/testing/eventually.ts";
import { requiredInCi } from "../../harness/abilities.ts";
import { ClusterClient } from "../../harness/cluster_client.ts";
import { Installation, OLDEST_PEER, whyNoRelease } from "../../harness/last_release.ts";
import { LocalCluster, runCommand, withLogs } from "../../harness/processes.ts";

type Code = "last" | "present";

const CREATE = "keyspace create ledger mode=strong replication=3";
const DROP = "keyspace drop ledger --yes";
const GET = "--keyspace ledger get order";

/** r1 and r3 acknowledge a write that r2 misses, and r3 then forgets it. Only r3 ever runs release 0.8.0. */
class Story {
  constructor(readonly cluster: LocalCluster, readonly installation: Installation) {}

  async run(id: string, ...lines: string[]): Promise<void> {
    for (const line of lines) await this.cluster.expectExit(`--coordinator ${id} ${line}`);
  }

  /** r2 stops first, and so never hears of the time that r3 forgets. */
  async copyR3(): Promise<void> {
    const directory = this.cluster.dataDirectory("r3");
    for (const id of ["r2", "r3"]) await this.cluster.stop(id);
    assertEquals((await runCommand("cp", ["-a", directory, `${directory}.copy`])).code, 0);
    await this.cluster.start("r3");
    await this.cluster.waitUp("r1", "r3");
  }

  /** Leaves r3 down, and starts r2. */
  async putBackR3(): Promise<void> {
    const directory = this.cluster.dataDirectory("r3");
    await this.cluster.stop("r3");
    await Deno.remove(directory, { recursive: true });
    await Deno.rename(`${directory}.copy`, directory);
    await this.cluster.start("r2");
    await this.untilDropped("r2");
  }

  async restartR3(code: Code): Promise<void> {
    await this.cluster.stop("r3");
    await this.installation.install(code);
    await this.cluster.start("r3");
    await this.installation.install("present");
  }

  async untilDropped(id: string): Promise<void> {
    using client = new ClusterClient(this.cluster, 10_000);
    await eventually(async () => {
      const { groups = [], peers } = await client.status(id);
      return groups.length === 0 && peers.some(({ alive }) => alive);
    }, { withinMs: 30_000, what: `${id} has heard of the drop` });
  }

  async untilNoticed(): Promise<void> {
    await eventually(async () => (await this.cluster.log("r3")).includes("is an older copy"), {
      withinMs: 30_000,
      what: "r3 knows that it is old",
    });
    await this.cluster.waitUp();
  }

  /** The keyspace returns without r1. r3 runs each code in turn, and the cluster then ends with the present one. */
  async assertReturnKeepsWrite(first: Code, second: Code): Promise<void> {
    await this.restartR3(first);
    await this.cluster.waitUp();
    await this.#untilR3VotesOnChanges();
    await this.cluster.stop("r1");
    // The command waits for a leader in vain.
    const created = await this.cluster.client("--coordinator", "r2", ...CREATE.split(" "), "--timeout", "3s");
    assertMatch(created.stderr, /^timeout/m);
    await this.#assertNoLeader();
    await this.restartR3(second);
    await this.#assertNoLeader();
    if (second === "last") await this.restartR3("present");
    await this.cluster.startAll();
    await eventually(() => this.cluster.expectExit("status --check"), { withinMs: 30_000, what: "healthy" });
    assertEquals((await this.cluster.expectExit(GET)).stdout, "paid\n");
  }

  /** An old copy abstains until all others have answered it, which can be after it is ready. */
  async #untilR3VotesOnChanges(): Promise<void> {
    using client = new ClusterClient(this.cluster, 10_000);
    await eventually(async () => {
      const reply = await client.expect("r3", { op: "config" });
      return reply.kind === "config" && !reply.config.abstains;
    }, { withinMs: 30_000, what: "r3 votes on the configuration" });
  }

  async #assertNoLeader(): Promise<void> {
    using client = new ClusterClient(this.cluster, 10_000);
    const { reason = "" } = await eventually(async () => {
      const status = await client.status("r3");
      return status.groups?.length === 1 && status.directory === "complete" && status;
    }, { withinMs: 30_000, what: "r3 runs its member" });
    const { stdout, stderr } = await this.cluster.client("--coordinator", "r2", ...GET.split(" "));
    assertEquals(stdout, "");
    assertMatch(stderr, /^no_leader/);
    assertStringIncludes(reason, "r3 has no vote in ledger");
  }
}

const WHY_NOT = await whyNoRelease(OLDEST_PEER);

function storyTest(name: string, body: (story: Story) => Promise<void>): void {
  Deno.test(requiredInCi(WHY_NOT, name), async () => {
    await using installation = await Installation.make(OLDEST_PEER);
    await installation.install("present");
    await using cluster = await LocalCluster.start({ replicas: 3, launcher: installation.launcher });
    await withLogs(cluster, async () => {
      const story = new Story(cluster, installation);
      await story.run("r1", CREATE, "--keyspace ledger put order open");
      await body(story);
    });
  });
}

storyTest(
  "H32: an old copy that hears of a drop before it is noticed has no vote afterwards, also in release 0.8.0",
  async (story) => {
    await story.copyR3();
    await story.run("r1", "--keyspace ledger put order paid", DROP);
    await story.putBackR3();
    await story.cluster.stop("r1");
    await story.restartR3("present");
    await story.untilDropped("r3");
    await story.cluster.start("r1");
    await story.untilNoticed();
    await story.assertReturnKeepsWrite("last", "present");
  },
);

storyTest(
  "H32: a member that release 0.8.0 has noted as old, while its keyspace was dropped, has no vote afterwards",
  async (story) => {
    await story.run("r1", DROP);
    await story.untilDropped("r3");
    await story.copyR3();
    await story.run("r1", CREATE, "--keyspace ledger put order paid", DROP);
    await story.putBackR3();
    await story.restartR3("last");
    await story.untilNoticed();
    await story.assertReturnKeepsWrite("present", "last");
  },
);
