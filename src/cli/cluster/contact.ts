/** Finds the replicas that answer a command, but are cut off from the majority that agrees on configurations. @module */
import { ask, silenceMs } from "../../client/ask.ts";
import { votersOf } from "../../config/agreed.ts";
import type { ConfigStatus } from "../../protocol/agreed.ts";
import type { Asking } from "../text/verb.ts";
import { ANSWER_MS, answered, askConfigurations, newestOf } from "./newest.ts";

/** What the replicas that answer report. */
export interface Contact {
  readonly known: readonly ConfigStatus[];
  /** The replicas that reach a majority of the voters. */
  readonly connected: readonly string[];
  /** The replicas that reach no majority although another replica does. Empty if none does. */
  readonly cutOff: readonly string[];
}

/** Asks the members for their configurations, and for the peers that they hear. */
export async function askContact(call: Asking): Promise<Contact> {
  const known = answered(await askConfigurations(call));
  const ids = known.map(({ replica }) => replica);
  const heard = new Map(await Promise.all(ids.map(async (id) => [id, await heardBy(call, id)] as const)));
  // Require both directions, because a vote needs a question and an answer. A peer that does not answer this command
  // cannot say what it hears, so assume that it does.
  const hears = (id: string, peer: string): boolean => heard.get(id)?.includes(peer) ?? true;
  const newest = newestOf(known);
  const voters = newest === undefined ? [] : votersOf(newest);
  const connected = ids.filter((id) => {
    const reached = voters.filter((voter) => hears(id, voter) && hears(voter, id));
    return heard.get(id) !== undefined && 2 * reached.length > voters.length;
  });
  const cutOff = connected.length === 0 ? [] : ids.filter((id) => !connected.includes(id));
  return { known, connected, cutOff };
}

/** The replica itself and its live peers; undefined if it does not answer. */
async function heardBy(call: Asking, id: string): Promise<string[] | undefined> {
  const result = await ask(call.caller, id, { op: "status" }, silenceMs(call, ANSWER_MS));
  if (!result.ok) return undefined;
  return [id, ...result.value.status.peers.filter(({ alive }) => alive).map((peer) => peer.id)];
}
