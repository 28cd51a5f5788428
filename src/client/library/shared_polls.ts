/**
 * Lets equal watches of one client share their polls: the requests that wait for the changes after a cursor.
 *
 * A server may open a watch of the same key for each of its own clients. If each watch polled by itself, the replica
 * would encode, and the library parse, each change thousands of times.
 *
 * A watch joins a poll in flight that has its own keys, cursor and connection. Its own request would have met the
 * same fate, so it takes the poll's answer or failure, and goes on at the replica that the poll has reached. Nothing
 * else is shared: a poll runs to its end even if its watch is aborted, and a slow watch falls behind and polls alone.
 * @module
 */
import type { Result } from "../../base/failure.ts";
import { mark } from "../../base/mark.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { Reply } from "../../protocol/reply.ts";
import type { Request } from "../../protocol/request.ts";
import type { WatchOptions, WatchPorts } from "../watch.ts";

/** The part of `Calls` through which one watch sends its requests. */
interface Sender {
  readonly clock: { nowMs(): number };
  resolveCoordinator(): string;
  send(request: Request): Promise<{ readonly result: Result<Reply, Failure> }>;
  isAt(replica: string): boolean;
  follow(replica: string): void;
}

interface Poll {
  readonly sender: Sender;
  readonly sentMs: number;
  /** The result, and the replica that the sender had reached by then. */
  readonly ended: Promise<{ readonly result: Result<Reply, Failure>; readonly replica: string }>;
}

/** The polls in flight of one client. */
export class SharedPolls {
  /** By the watched keys, the cursor and the replica. */
  readonly #polls = new Map<string, Poll>();

  /** The ports through which a watch sends its requests. It must not alter the answers. */
  portsOf(
    own: Sender,
    { keyspace, key, prefix }: Pick<WatchOptions, "keyspace" | "key" | "prefix">,
  ): Required<Pick<WatchPorts, "ask" | "sentMs">> {
    const keys = JSON.stringify([keyspace, key, prefix]);
    let sentMs = 0;
    const ask = async (request: Request): Promise<Result<Reply, Failure>> => {
      const isPoll = request.op === "watch" && request.after !== undefined && request.wait_ms === undefined;
      if (!isPoll) {
        sentMs = own.clock.nowMs();
        return (await own.send(request)).result;
      }
      const poll = this.#pollFor(own, request, `${keys} ${request.after} ${own.resolveCoordinator()}`);
      sentMs = poll.sentMs;
      const { result, replica } = await poll.ended;
      if (poll.sender !== own) own.follow(replica);
      return result;
    };
    return { ask, sentMs: () => sentMs };
  }

  #pollFor(sender: Sender, request: Request, name: string): Poll {
    const present = this.#polls.get(name);
    // Join no poll that has moved on to another replica, where the cursor of an eventual keyspace would be invalid. Nor
    // join one on a connection that the client has given up, because that connection may never bring an answer.
    if (present?.sender.isAt(sender.resolveCoordinator())) {
      mark("watch: a poll joined");
      return present;
    }
    const ended = sender.send(request).then(({ result }) => {
      if (this.#polls.get(name) === poll) this.#polls.delete(name);
      return { result, replica: sender.resolveCoordinator() };
    });
    const poll = { sender, sentMs: sender.clock.nowMs(), ended };
    this.#polls.set(name, poll);
    return poll;
  }
}
