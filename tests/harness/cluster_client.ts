/** A client in the process of the test. It uses real connections, but not the command line. @module */
import type { Result } from "../../src/base/failure.ts";
import { Caller } from "../../src/client/caller.ts";
import { TcpLink } from "../../src/client/tcp_link.ts";
import type { Failure } from "../../src/protocol/failure.ts";
import type { Held, Reply } from "../../src/protocol/reply.ts";
import type { Status } from "../../src/protocol/status.ts";
import type { Request, WireKey } from "../../src/protocol/request.ts";
import type { TestMember } from "../../src/testing/cluster_toml.ts";

const TIMEOUT_MS = 3000;

/** Sends requests to the replicas of one cluster. */
export class ClusterClient implements Disposable {
  readonly #caller: Caller;

  constructor(
    { places, secret, authority }: {
      readonly places: readonly TestMember[];
      readonly secret?: string;
      readonly authority?: string;
    },
    timeoutMs = TIMEOUT_MS,
    cluster = "test",
  ) {
    const link = new TcpLink({ cluster, secret, authority });
    this.#caller = new Caller({ link, replicas: places, areAllMembers: true, timeoutMs });
  }

  /** Sends the request to this replica only. */
  async ask(replica: string, request: Request): Promise<Result<Reply, Failure>> {
    return (await this.#caller.ask(replica, request)).result;
  }

  /** Sends the request to this replica. Throws if the request fails. */
  async expect(replica: string, request: Request): Promise<Reply> {
    const result = await this.ask(replica, request);
    if (result.ok) return result.value;
    throw new Error(`${replica} answered a ${request.op} with ${JSON.stringify(result.failure)}`);
  }

  /** The status that the replica reports. */
  async status(replica: string): Promise<Status> {
    const reply = await this.expect(replica, { op: "status" });
    if (reply.kind !== "status") throw new Error(`${replica} answered a status with ${reply.kind}`);
    return reply.status;
  }

  /**
   * All versions that the replica itself stores, by key. Requires: the keyspace has byte keys, which fit in
   * one page.
   */
  async held(replica: string): Promise<Map<WireKey, Held["versions"]>> {
    const reply = await this.expect(replica, { op: "inspect" });
    if (reply.kind !== "held" || reply.more) {
      throw new Error(`${replica} answered an inspect with ${reply.kind}`);
    }
    return new Map(reply.entries.map(({ key, versions }) => [key, versions]));
  }

  /** The values that the replica itself stores, by key. Deleted keys are left out. */
  async values(replica: string): Promise<Record<string, string>> {
    const values: Record<string, string> = {};
    for (const [key, [version]] of await this.held(replica)) {
      if (version?.value !== undefined) values[key] = version.value;
    }
    return values;
  }

  [Symbol.dispose](): void {
    this.#caller.close();
  }
}
