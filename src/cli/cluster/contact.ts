/** Finds the replicas that answer a command, but are cut off from the majority that agrees on configurations. @module */
import { ask, silenceMs } from "../../client/ask.ts";
import { votersOf } from "../../config/agreed.ts";
import type { Agreed, ConfigStatus } from "../../protocol/agreed.ts";
import type { Status } from "../../protocol/status.ts";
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
  const limitMs = silenceMs(call, ANSWER_MS);
  const answers = await Promise.all(ids.map((id) => ask(call.caller, id, { op: "status" }, limitMs)));
  const statuses = answers.flatMap((answer) => answer.ok ? [answer.value.status] : []);
  const newest = newestOf(known);
  const connected = newest === undefined ? [] : connectedIn(newest, statuses);
  const cutOff = connected.length === 0 ? [] : ids.filter((id) => !connected.includes(id));
  return { known, connected, cutOff };
}

/** The replicas with a status that reach a majority of the voters of `config`. */
export function connectedIn(config: Agreed, statuses: readonly Status[]): string[] {
  const heard = new Map(
    statuses.map(({ id, peers }) => [id, peers.filter(({ alive }) => alive).map((peer) => peer.id)]),
  );
  // Assume that a replica without a status hears its peers. It may only be out of this command's reach.
  const hears = (id: string, peer: string): boolean => id === peer || (heard.get(id)?.includes(peer) ?? true);
  const voters = votersOf(config);
  return [...heard.keys()].filter((id) => {
    // Require both directions, because a vote needs a question and an answer.
    const reached = voters.filter((voter) => hears(id, voter) && hears(voter, id));
    return 2 * reached.length > voters.length;
  });
}
