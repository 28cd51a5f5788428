/**
 * Adds and removes members of a cluster that was started without a cluster file. This only chooses the next
 * configuration, and waits until the replicas have carried it out (`replica/configuration/`).
 * @module
 */
import { isAnyAddress } from "../base/address.ts";
import { fail, ok, type Result } from "../base/failure.ts";
import { type Clock, pause, type Polling, until } from "../client/clock.ts";
import { type ClusterTable, isWithout, memberTables } from "../config/agreed.ts";
import { withEdits } from "../config/edits.ts";
import { configIn, knownIn } from "../host/member_client.ts";
import type { Backend, ChangedView, LiveView } from "../http/routes/route.ts";
import type { ConfigStatus } from "../protocol/agreed.ts";
import type { Failure } from "../protocol/failure.ts";
import { NO_ADDRESS, type SeenServer, type ViewRequests } from "./view_requests.ts";
import { isLinkLocal } from "./view_start.ts";

/** Time limit for a change, which may copy a lot of data. */
const CHANGE_MS = 120_000;

/** Time limit for a new member to connect, and for a removed one to start again. */
const MEET_MS = 5000;

/** How long `add` retries. */
const JOIN_MS = 10_000;
const RETRY_MS = 200;
const POLL_MS = 20;

type Served = Pick<Backend, "config" | "selfId" | "ask" | "status">;
type Changed = Result<ChangedView, Failure>;

/** What the environment says about this server. */
export interface ViewOptions {
  /** The HTTP address of this server. */
  readonly self: string;
  /** The replication factor, from the variable `K`; undefined if `K` is not set. */
  readonly copies: number | undefined;
  readonly clock: Clock;
  readonly requests: ViewRequests;
}

export class LiveMembers implements LiveView {
  readonly #options: ViewOptions;
  readonly #requests: ViewRequests;
  readonly #clock: Clock;
  #backend!: Served;

  constructor(options: ViewOptions) {
    this.#options = options;
    this.#requests = options.requests;
    this.#clock = options.clock;
  }

  /** The configuration with which this server runs. Requires: `serve` was called. */
  get config(): Served["config"] {
    return this.#backend.config;
  }

  serve(backend: Served): void {
    this.#backend = backend;
  }

  async describe(): Promise<unknown> {
    const { self, copies } = this.#options;
    const { config: { content, agreement }, selfId } = this.#backend;
    const tables = memberTables(content).toSorted((a, b) => a.id < b.id ? -1 : 1);
    return {
      address: self,
      empty: await this.#isEmpty(),
      view: { at_ms: 0, members: tables.map(({ http }) => http), copies },
      member: tables.find(({ id }) => id === selfId),
      configuration: {
        number: agreement!.number,
        identity: agreement!.identity,
        unjoined: tables.length > 1 ? (await this.#configuration())?.unjoined : undefined,
      },
    };
  }

  async add(given: string): Promise<Changed> {
    const { self } = this.#options;
    const address = reachable(given, self);
    if (isAnyAddress(self.replace(/:[0-9]+$/, ""))) return unavailable(`this server ${NO_ADDRESS}`);
    if (isLinkLocal(address)) return unavailable(`${address} is a link-local address`);
    const endMs = this.#clock.nowMs() + JOIN_MS;
    for (;;) {
      const seen = await this.#requests.look(address);
      if (!seen.ok) return unavailable(`${address} ${seen.failure}`);
      const server = seen.value;
      if (server.address === self) return ok(this.#report(server.member.id));
      const isFree = server.isEmpty && (server.memberCount === 1 || server.isUnjoined);
      // Decide which server joins the other, whichever of them received the request. An empty server without other
      // members is the one that joins. If both servers are empty and alone, the one with the higher id joins.
      const isSelfFree = this.#backend.config.members.length === 1 && await this.#isEmpty();
      const otherJoins = server.isUnjoined || (isFree && server.member.id >= this.#backend.selfId);
      const joins = isSelfFree && !otherJoins;
      const result = joins
        ? await this.#requests.change(server.address, "add", self)
        : await this.#admit(server);
      if (result.ok) return ok({ ...result.value, changed: server.member.id });
      const isRefused = !joins && !isFree && result.failure.code === "conflict";
      if (isRefused || this.#clock.nowMs() > endMs) return result;
      // Retry, because the failure may pass. For example, the other server may be about to join a third server, and the
      // next round then decides anew which server joins.
      await pause(this.#clock, RETRY_MS);
    }
  }

  async remove(given: string): Promise<Changed> {
    const address = reachable(given, this.#options.self);
    const tables = memberTables(this.#backend.config.content);
    const id = tables.find(({ http }) => http === address)?.id;
    if (id === undefined || tables.length === 1) {
      const members = tables.map(({ http }) => http).sort().join(", ");
      return fail({
        code: "not_found",
        message: `${address} is not a member that can be removed; members: ${members}`,
      });
    }
    const wasAlive = this.#alive.includes(id);
    const result = await this.#change((members) => members.filter((member) => member.id !== id)) ??
      await this.#settled(id);
    if (!result.ok || !wasAlive || result.value.warning !== undefined) return result;
    // Wait until the removed server has restarted as a cluster of its own, because the client's next request may go
    // to that server, or add it again.
    await until(this.#polling(MEET_MS), async () => {
      const seen = await this.#requests.look(address);
      return seen.ok && seen.value.number === 0;
    });
    return result;
  }

  async #admit(
    { address, member, memberCount, isEmpty, isUnjoined, identity, number }: SeenServer,
  ): Promise<Changed> {
    const { content, agreement } = this.#backend.config;
    const isMember = !isWithout({ content }, member.id);
    // Accept a server with this cluster's identity (a random id) even if it has data. It is a former member that has
    // continued separately, and it brings its writes along.
    const isOtherHalf = identity !== undefined && identity === agreement!.identity;
    const hasOtherMembers = memberCount > 1 && !isUnjoined;
    const isInUse = hasOtherMembers || !isEmpty;
    if (!isMember && !isOtherHalf && isInUse) {
      return fail({
        code: "conflict",
        message: `${address} holds data or has other members; start it with an empty directory`,
      });
    }
    const others = (members: readonly ClusterTable[]): ClusterTable[] =>
      members.filter(({ id }) => id !== member.id);
    const force = isOtherHalf && !isMember && number > agreement!.number;
    const failure = isMember
      ? undefined
      : await this.#change((members) => [...others(members), member], { force });
    if (failure !== undefined) return failure;
    if (await until(this.#polling(MEET_MS), () => this.#alive.includes(member.id))) {
      return await this.#settled(member.id);
    }
    if (!isMember) await this.#change(others);
    return unavailable(
      `${address} does not connect; start it with the same secret; the membership is unchanged`,
    );
  }

  /**
   * Changes the list of members with `edit`, and retries while other changes are in progress. Returns the failure,
   * if any.
   */
  async #change(
    edit: (members: readonly ClusterTable[]) => readonly ClusterTable[],
    { force = false } = {},
  ): Promise<Changed | undefined> {
    const endMs = this.#clock.nowMs() + CHANGE_MS;
    for (;;) {
      const current = await this.#configuration();
      if (current === undefined) return unavailable("this server is restarting; try again");
      const replica = edit(memberTables(current.content));
      const path = ["keyspace", this.#backend.config.httpKeyspace!, "replication"];
      const value = Math.min(this.#options.copies ?? Infinity, replica.length);
      const content = withEdits({ ...current.content, replica }, [{ path, value }]);
      const result = await this.#backend.ask({
        op: "configure",
        number: current.number,
        content,
        ...(force && { force }),
      });
      if (result.ok) return undefined;
      const isRetryable = current.step !== undefined || ["conflict", "timeout"].includes(result.failure.code);
      if (!isRetryable || this.#clock.nowMs() > endMs) return result;
      await pause(this.#clock, RETRY_MS);
    }
  }

  /** Waits until the move that adds or removes `id` has ended on this replica. */
  async #settled(id: string): Promise<Changed> {
    let last: ConfigStatus | undefined;
    const isOver = await until(this.#polling(CHANGE_MS), async () => {
      const current = await this.#configuration();
      // Stop waiting if the configuration is unavailable or its number has fallen. This server may be the removed
      // one, which restarts as a cluster of its own.
      if (current === undefined || current.number < (last?.number ?? 0)) return true;
      last = current;
      return current.step === undefined &&
        (current.running === current.number || id === this.#backend.selfId);
    });
    if (!isOver) return fail({ code: "timeout", message: `the change goes on: ${last?.waits_for}` });
    const isAbsent = last !== undefined && Object.hasOwn(knownIn(last).value.absent ?? {}, id);
    const warning =
      `${id} did not answer: writes that only it has are lost unless it comes back within hint_age_max_ms`;
    return ok({ ...this.#report(id), ...(isAbsent && { warning }) });
  }

  #polling(withinMs: number): Polling {
    return { clock: this.#clock, everyMs: POLL_MS, withinMs };
  }

  async #configuration(): Promise<ConfigStatus | undefined> {
    return configIn(await this.#backend.ask({ op: "config" }));
  }

  get #alive(): string[] {
    return this.#backend.status().peers.filter(({ alive }) => alive).map(({ id }) => id);
  }

  #report(changed: string): ChangedView {
    return { changed, aliveCount: this.#alive.length + 1 };
  }

  /** Whether this server stores nothing, not even tombstones. */
  async #isEmpty(): Promise<boolean> {
    for (const keyspace of this.#backend.config.keyspaces.keys()) {
      const held = await this.#backend.ask({ op: "inspect", keyspace, limit: 1 });
      if (!held.ok || held.value.kind !== "held" || held.value.entries.length > 0) return false;
    }
    return true;
  }
}

function unavailable(message: string): Changed {
  return fail({ code: "unavailable", message });
}

/**
 * Converts an address to the form that other members can use. Programs on this machine often send `localhost`
 * or `0.0.0.0`, and some send a URL.
 */
function reachable(given: string, self: string): string {
  const address = given.trim().toLowerCase().replace(/^https?:\/\//, "").replace(/\/$/, "");
  const [, host = "", port = ""] = /^(.*):([0-9]+)$/.exec(address) ?? [];
  const isHere = /^(localhost|0\.0\.0\.0|\[::1?\])$/i.test(host);
  return isHere ? `${self.slice(0, self.lastIndexOf(":"))}:${port}` : address;
}
