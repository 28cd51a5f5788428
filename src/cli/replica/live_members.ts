/**
 * Changes the members of a cluster that was started without a cluster file, while the cluster serves clients.
 *
 * Usually the live member with the lowest id makes the changes, one at a time. The members that store data
 * are called holders. A change that moves data to other members first installs an intermediate view with both
 * the old and the new holders. The removal of a dead member skips this view. Whenever the members or holders
 * change, every process restarts its replica, and the replica fetches its missing data.
 *
 * After a change, each member stores the new view in its data directory. Members that are not connected to
 * each other compare their views over HTTP, and the later view wins. A server that joins starts without its
 * old data, and so does a removed member. Why: the old data may contain deleted keys whose tombstones the
 * other members have collected.
 * @module
 */
import { join } from "@std/path";
import { fail, ok, type Result } from "../../base/failure.ts";
import { placeText } from "../../config/cluster.ts";
import { type Replaceable, waitUntil } from "../../host/process.ts";
import type { Backend, ChangedView, LiveView } from "../../http/routes/route.ts";
import type { Failure } from "../../protocol/failure.ts";
import { bridgeBetween, holdersOf, idOfAddress, isSameView, parseView, type View, viewOf } from "./view.ts";
import { emptyOut, finishEmptying } from "./set_aside.ts";
import { findView } from "./view_directory.ts";
import { NO_ADDRESS, ViewRequests } from "./view_requests.ts";
import { isAnyAddress, isLinkLocal, type ViewStart } from "./view_start.ts";

/** Interval between comparisons of views with members that are not connected. */
const LOOK_INTERVAL_MS = 1000;

/** Time limit for the new holders to fetch their data, and for the repair after that. */
const FILL_MS = 60_000;
/** Time limit for the new holders to fetch their data if some members are down. */
const FILL_PARTLY_MS = 5000;

/** Time limit for a new member to connect to the member that adds it. */
const MEET_MS = 5000;

/** How long `add` retries, and how long a new member waits before sending its view to other members. */
const JOIN_MS = 10_000;
const RETRY_MS = 200;

/** The file in a data directory that stores the member list. */
export const VIEW_FILE = "view.json";

/** The content of `view.json`. */
interface Stored {
  /**
   * The values of `VIEW` and `K` at the last startup. If either value has changed, the stored view is
   * ignored.
   */
  readonly configured: string;
  /** Views with this timestamp or an earlier one are ignored, except when the member joins a cluster. */
  readonly since_ms: number;
  readonly view: View;
}

/** One member's view of the cluster, and the changes that this member makes. */
export class LiveMembers implements LiveView {
  readonly #env: ReadonlyMap<string, string>;
  readonly #requests: ViewRequests;
  readonly #secret: string | undefined;
  /** The HTTP address of this member. */
  readonly #self: string;
  readonly #configured: View;
  #sinceMs = 0;
  #view: View;
  #start: ViewStart;
  #backend: Backend | undefined;
  #process: Replaceable | undefined;
  /** Resolves when the last call of `#take` has ended. */
  #taken: Promise<void> = Promise.resolve();
  /** Resolves when the last change that this member makes has ended. */
  #changed: Promise<unknown> = Promise.resolve();
  /** The number of changes that this member is making, including queued changes. */
  #makingCount = 0;
  #lookCount = 0;
  /** The number of calls of `prepare`. */
  #holdCount = 0;
  /** Until this time, a new member does not send its view to members that have an older view. */
  #quietUntilMs = 0;

  private constructor(env: ReadonlyMap<string, string>, start: ViewStart, secret: string | undefined) {
    this.#env = env;
    this.#start = start;
    this.#secret = secret;
    this.#requests = new ViewRequests(secret);
    const { config: { members }, id } = start;
    const addresses = members.map(({ http }) => placeText(http!));
    this.#self = addresses[members.findIndex((member) => member.id === id)]!;
    const copies = Number(env.get("K")) || undefined;
    this.#configured = this.#view = viewOf(0, addresses, copies);
  }

  /** Reads the environment and the stored view. `data` is the value of `--data`. */
  static async open(
    env: ReadonlyMap<string, string>,
    { data, secret }: { readonly data: string | undefined; readonly secret: string | undefined },
  ): Promise<Result<LiveMembers, string>> {
    const start = await findView(env, data);
    if (!start.ok) return start;
    const live = new LiveMembers(env, start.value, secret);
    const problem = await live.#recover();
    return problem === undefined ? ok(live) : fail(problem);
  }

  /** The startup options of the replica for the current member list. */
  get start(): ViewStart {
    const { config } = this.#start;
    const secret = this.#secret;
    return { ...this.#start, config: secret === undefined ? config : { ...config, secret } };
  }

  /** Sets the process that runs the replica, and starts to compare views. */
  begin(process: Replaceable): void {
    this.#process = process;
    // Ignore a failure, such as a full disk: a later comparison tries again.
    Deno.unrefTimer(setInterval(() => void this.#lookAround().catch(() => {}), LOOK_INTERVAL_MS));
  }

  serve(backend: Backend): void {
    this.#backend = backend;
  }

  async describe(): Promise<unknown> {
    return { address: this.#self, empty: await this.#isEmpty(), view: this.#view };
  }

  async prepare(): Promise<void> {
    this.#holdCount++;
    await this.#process!.hold();
  }

  async accept(
    { view: given, isNew }: { readonly view: unknown; readonly isNew: boolean },
  ): Promise<boolean> {
    const view = parseView(given);
    if (view === undefined) return false;
    const { members } = this.#view;
    const isFree = members.length === 1 ||
      members.some((member) => member !== this.#self && view.members.includes(member));
    // Why: two servers that are told about each other at the same time must not both join.
    if (isNew && (this.#makingCount > 0 || !isFree)) return false;
    await this.#take(view, { isNew });
    return true;
  }

  async add(given: string): Promise<Result<ChangedView, Failure>> {
    const address = reachable(given, this.#self);
    if (isAnyAddress(this.#self.replace(/:[0-9]+$/, ""))) {
      return fail({ code: "unavailable", message: `this server ${NO_ADDRESS}` });
    }
    if (isLinkLocal(address)) {
      return fail({ code: "unavailable", message: `${address} is a link-local address` });
    }
    const endMs = performance.now() + JOIN_MS;
    for (;;) {
      const seen = await this.#requests.look(address);
      if (!seen.ok) return fail({ code: "unavailable", message: `${address} ${seen.failure}` });
      const server = seen.value;
      if (server.address === this.#self || this.#alive.includes(server.address)) {
        return ok(this.#report(server.address));
      }
      const canJoin = this.#view.members.length === 1 && await this.#isEmpty();
      const isFree = server.view.members.length === 1 && server.isEmpty;
      // An empty server without other members joins the other server, whichever received the request. If both
      // servers are empty and alone, the server with the higher id joins.
      const joins = canJoin && (!isFree || idOfAddress(server.address) < idOfAddress(this.#self));
      const result = joins
        ? await this.#requests.change(server.address, "add", this.#self)
        : await this.#order("add", server.address);
      const isFinal = result.ok || !joins && !isFree && result.failure.code === "conflict";
      if (isFinal || performance.now() > endMs) return result;
      // The other server may be about to join a third server.
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    }
  }

  async remove(given: string): Promise<Result<ChangedView, Failure>> {
    const address = reachable(given, this.#self);
    const { members } = this.#view;
    if (members.includes(address) && members.length > 1) return await this.#order("remove", address);
    const message = `${address} is not a member that can be removed; members: ${members.join(", ")}`;
    return fail({ code: "not_found", message });
  }

  /**
   * Queues a change at the live member with the lowest id, other than `address`. That member may be this
   * member.
   */
  async #order(type: "add" | "remove", address: string): Promise<Result<ChangedView, Failure>> {
    const live = [this.#self, ...this.#alive].filter((member) => member !== address);
    for (const maker of viewOf(0, live, undefined).members) {
      if (maker === this.#self) break;
      // Check first that the member answers. Why: a dead member may still count as alive for a while.
      if ((await this.#requests.look(maker)).ok) return await this.#requests.change(maker, type, address);
    }
    this.#makingCount++;
    const change = this.#changed.then(() => type === "add" ? this.#addNow(address) : this.#removeNow(address))
      .finally(() => this.#makingCount--);
    this.#changed = change.catch(() => {});
    return await change;
  }

  async #addNow(address: string): Promise<Result<ChangedView, Failure>> {
    const before = this.#view;
    const { members, copies } = before;
    if (this.#alive.includes(address)) return ok(this.#report(address));
    const seen = await this.#requests.look(address);
    if (!seen.ok) return fail({ code: "unavailable", message: `${address} ${seen.failure}` });
    const { view, isEmpty } = seen.value;
    const isFormer = view.members.includes(this.#self) || members.includes(address);
    if (!isFormer && (view.members.length > 1 || !isEmpty)) {
      const message = `${address} holds data or has other members; start it with an empty directory`;
      return fail({ code: "conflict", message });
    }
    const after = viewOf(this.#nextMs, [...members, address], copies);
    // Tell the new member first. Why: if the new member refuses, there is nothing to undo.
    if (!await this.#requests.tell(address, bridgeBetween(before, after), { isNew: true })) {
      return fail({ code: "unavailable", message: `${address} has not joined; try again` });
    }
    const problem = await this.#move(before, after);
    return problem === undefined ? ok(this.#report(address)) : fail(problem);
  }

  async #removeNow(address: string): Promise<Result<ChangedView, Failure>> {
    const before = this.#view;
    const after = viewOf(this.#nextMs, before.members.filter((member) => member !== address), before.copies);
    const problem = this.#alive.includes(address)
      ? await this.#move(before, after)
      : await this.#spread(after).then(() => undefined);
    return problem === undefined ? ok(this.#report(address)) : fail(problem);
  }

  /** Changes the view. If a new member does not connect, or data cannot be copied, restores the old view. */
  async #move(before: View, after: View): Promise<Failure | undefined> {
    const bridge = bridgeBetween(before, after);
    if (!isSameView(before, bridge)) await this.#spread(bridge);
    const joining = after.members.find((member) => !before.members.includes(member));
    const hasMet = (): boolean => joining === undefined || this.#alive.includes(joining);
    await waitUntil(hasMet, MEET_MS);
    const leaving = before.members.filter((member) => !after.members.includes(member));
    const isSafe = holdersOf(before).every((member) => holdersOf(after).includes(member));
    const problem = !hasMet()
      ? `${joining} does not connect; start it with the same secret`
      : isSafe
      ? undefined
      : await this.#missing(after, leaving);
    if (problem !== undefined) {
      await this.#spread({ ...before, at_ms: this.#nextMs }, bridge.members);
      return { code: "unavailable", message: `${problem}; the membership is unchanged` };
    }
    if (!isSameView(bridge, after)) await this.#spread({ ...after, at_ms: this.#nextMs }, leaving);
    return undefined;
  }

  /**
   * Waits for the live holders of a view to fetch their data, including the data of leaving members. Returns
   * the reason why data may still be missing, or undefined on success.
   */
  async #missing(after: View, leaving: readonly string[]): Promise<string | undefined> {
    const live = holdersOf(after).filter((member) => member === this.#self || this.#alive.includes(member));
    // The time limit is shorter if a member is down. Why: the new holders may wait for data that only the
    // dead member has.
    const isWhole = this.#alive.length + 1 === this.#view.members.length;
    const endMs = performance.now() + (isWhole ? FILL_MS : FILL_PARTLY_MS);
    for (const member of live) {
      while (!await this.#requests.isReady(member)) {
        if (performance.now() > endMs) return `${member} does not have all data yet`;
        await new Promise((resolve) => setTimeout(resolve, 50));
      }
    }
    if (leaving.length === 0) return undefined;
    const [keeper] = live;
    if (keeper === undefined) return "no other member holds copies";
    const repaired = await this.#backend!.askMember(idOfAddress(keeper), { op: "repair" }, FILL_MS);
    const peers = repaired.ok && repaired.value.kind === "repaired" ? repaired.value.peers : [];
    const isSafe = leaving.every((member) =>
      peers.some(({ id, end }) => id === idOfAddress(member) && end === "agreed")
    );
    return isSafe ? undefined : `${keeper} could not copy all data of ${leaving.join(" and ")}`;
  }

  /** Sends a view to all live members, including members that the view removes, and to `others`. */
  async #spread(view: View, others: readonly string[] = []): Promise<void> {
    const told = [...new Set([...this.#alive, ...others])].filter((member) => member !== this.#self);
    // First, all members pause new requests. Why: a request forwarded to another replica could fail when that
    // replica restarts.
    const answers = await Promise.all([
      ...told.map((member) => this.#requests.prepare(member)),
      this.prepare(),
    ]);
    await Promise.all([
      // A member that does not answer gets the view later, from `#lookAround`.
      ...told.filter((_, index) => answers[index]).map((member) => this.#requests.tell(member, view)),
      this.#take(view, { isNew: false }),
    ]);
  }

  /** The other members that this member considers alive. */
  get #alive(): readonly string[] {
    const alive = this.#process!.alivePeers();
    return this.#view.members.filter((address) => alive.includes(idOfAddress(address)));
  }

  /** The next view's timestamp: later than the current view's, even if another member's clock was ahead. */
  get #nextMs(): number {
    return Math.max(Date.now(), this.#view.at_ms + 1);
  }

  #report(address: string): ChangedView {
    return { changed: idOfAddress(address), aliveCount: this.#alive.length + 1 };
  }

  async #isEmpty(): Promise<boolean> {
    const page = await this.#backend!.ask({ op: "scan", limit: 1, level: "ONE", keys_only: true });
    return page.ok && page.value.kind === "page" && page.value.page.entries.length === 0;
  }

  /**
   * Applies only a view that is later than the current view. With `isNew`, the view may be older, and the
   * directory is emptied.
   */
  #take(given: View, { isNew }: { readonly isNew: boolean }): Promise<void> {
    const holdCount = this.#holdCount;
    const turn = this.#taken.then(async () => {
      const { replace } = this.#process!;
      // A duplicate of a known view must not resume requests that were paused for the next change.
      const release = (): void => {
        if (holdCount === this.#holdCount) this.#process!.release();
      };
      const isLater = isNew || given.at_ms > Math.max(this.#view.at_ms, this.#sinceMs);
      const isMember = given.members.includes(this.#self);
      // A removed member continues as a single-member cluster.
      const view = isMember ? given : viewOf(given.at_ms, [this.#self], this.#configured.copies);
      const isLeaving = !isMember && this.#view.members.length > 1;
      if (!isLater || !isMember && !isLeaving) return release();
      const isSame = isSameView(this.#view, view) && !isNew;
      const between = async (): Promise<void> => {
        if (isNew || isLeaving) await emptyOut(this.#start.dataDirectory, [VIEW_FILE]);
        if (isNew) this.#sinceMs = 0;
        await this.#store(view);
      };
      if (isSame) await between();
      // A new member does not send the view to the others yet. Why: the member that coordinates the change
      // must first tell the others to pause requests. If the coordinator dies, the new member sends the view
      // later.
      if (isNew) this.#quietUntilMs = performance.now() + JOIN_MS;
      this.#view = view;
      this.#start = await this.#startNow();
      if (isSame) return release();
      const { met } = await replace(this.start, between);
      // A new member does not wait for its peers. Why: the peers apply the view only after this member
      // answers.
      if (!isNew) await met;
    });
    this.#taken = turn.catch(() => {});
    return turn;
  }

  /** Compares views over HTTP with one member that is not connected. The later view wins. */
  async #lookAround(): Promise<void> {
    const alive = this.#alive;
    const { members, at_ms } = this.#view;
    const dead = members.filter((member) => member !== this.#self && !alive.includes(member));
    if (dead.length === 0) return;
    const member = dead[this.#lookCount++ % dead.length]!;
    const seen = await this.#requests.look(member);
    if (!seen.ok) return;
    const { view } = seen.value;
    if (view.at_ms > at_ms) await this.#take(view, { isNew: false });
    else if (view.at_ms < at_ms && performance.now() > this.#quietUntilMs) {
      await this.#requests.tell(member, this.#view);
    }
  }

  async #startNow(): Promise<ViewStart> {
    const { members, copies } = this.#view;
    const env = new Map([...this.#env, ["VIEW", members.join()], ["IPPORT", this.#self], ["PORT", ""]]);
    env.set("K", copies === undefined ? "" : String(copies));
    const start = await findView(env, this.#start.dataDirectory);
    return start.ok ? start.value : this.#start;
  }

  /** Reads the stored view. Returns the problem, if any. */
  async #recover(): Promise<string | undefined> {
    const { dataDirectory } = this.#start;
    await finishEmptying(dataDirectory, [VIEW_FILE]);
    const path = join(dataDirectory, VIEW_FILE);
    let text: string;
    try {
      text = await Deno.readTextFile(path);
    } catch (cause) {
      if (cause instanceof Deno.errors.NotFound) return undefined;
      throw cause;
    }
    const stored = parseStored(text);
    if (stored === undefined) return `${path} is damaged; remove it to start with the members in VIEW`;
    if (stored.configured === JSON.stringify(this.#configured)) {
      this.#sinceMs = stored.since_ms;
      this.#view = stored.view;
    } else {
      // `VIEW` or `K` has changed since the last start: use the new values, and ignore earlier views.
      this.#sinceMs = Math.max(Date.now(), stored.view.at_ms);
      await this.#store(this.#view);
    }
    this.#start = await this.#startNow();
    return undefined;
  }

  async #store(view: View): Promise<void> {
    const stored: Stored = { configured: JSON.stringify(this.#configured), since_ms: this.#sinceMs, view };
    const path = join(this.#start.dataDirectory, VIEW_FILE);
    await Deno.writeTextFile(`${path}.new`, JSON.stringify(stored));
    using file = await Deno.open(`${path}.new`, { write: true });
    await file.syncData();
    await Deno.rename(`${path}.new`, path);
  }
}

function parseStored(text: string): Stored | undefined {
  try {
    const { configured, since_ms, view: given } = JSON.parse(text);
    const view = parseView(given);
    const isStored = typeof configured === "string" && typeof since_ms === "number" && view !== undefined;
    return isStored ? { configured, since_ms, view } : undefined;
  } catch {
    // The text is not valid JSON, or is `null`.
    return undefined;
  }
}

/**
 * Converts an address to the form that other members can use. Programs on this machine often send `localhost`
 * or `0.0.0.0`, and some send a URL.
 */
function reachable(given: string, self: string): string {
  const address = given.trim().replace(/^http:\/\//, "").replace(/\/$/, "");
  const [, host = "", port = ""] = /^(.*):([0-9]+)$/.exec(address) ?? [];
  const isHere = /^(localhost|0\.0\.0\.0|\[::1?\])$/i.test(host);
  return isHere ? `${self.slice(0, self.lastIndexOf(":"))}:${port}` : address;
}
