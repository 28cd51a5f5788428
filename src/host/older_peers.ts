/**
 * Asks members of the previous release for their configuration. They do not push it, and reject the peer connections
 * of a replica that has missed a change.
 * @module
 */
import type { Result } from "../base/failure.ts";
import type { Failure } from "../protocol/failure.ts";
import type { ConfigStatus, Reply } from "../protocol/reply.ts";
import type { Request } from "../protocol/request.ts";
import type { Known } from "../replica/messages/configuration.ts";
import type { MemberClient } from "./member_client.ts";

const POLL_MS = 1000;

/** Polls while `ask`, which reaches the local replica, names such members. Returns the function that stops it. */
export function followOlderPeers(
  ask: (request: Request) => Promise<Result<Reply, Failure>>,
  members: Pick<MemberClient, "ask">,
): () => void {
  let count = 0;
  const poll = async (): Promise<void> => {
    const own = configIn(await ask({ op: "config" }));
    if (own?.format !== undefined) return clearInterval(timer);
    if (own?.older === undefined) return;
    const other = configIn(
      await members.ask(own.older[count++ % own.older.length]!, { op: "config" }, POLL_MS),
    );
    if (other === undefined || other.number <= own.number || other.format !== undefined) return;
    await ask({ op: "vote", question: { kind: "learn", chosen: knownIn(other) } });
  };
  const timer = setInterval(poll, POLL_MS);
  return () => clearInterval(timer);
}

/** The configuration in an answer to `config`. */
export function configIn(reply: Result<Reply, Failure>): ConfigStatus | undefined {
  return reply.ok && reply.value.kind === "config" ? reply.value.config : undefined;
}

/** Leaves out what a replica reports only about itself. */
export function knownIn(status: ConfigStatus): Known {
  const {
    number,
    replica: _id,
    running: _running,
    waits_for: _waits,
    older: _older,
    file_differs: _file,
    ...value
  } = status;
  return { number, value };
}
