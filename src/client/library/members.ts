/** Keeps a client's list of replicas up to date while members come and go. @module */
import { onAbort } from "../abort.ts";
import type { Caller } from "../caller.ts";
import type { Calls } from "./calls.ts";

/** A client that is idle must ask too, because all replicas that it knows may be replaced meanwhile. */
const ASK_MS = 2000;

/** Lets `caller` try all members that the replicas of `cluster` report, until `calls` is closed. */
export function followMembers(caller: Caller, calls: Calls, cluster: string, onPeerDown: () => void): void {
  const ask = async (): Promise<void> => {
    const { result, replica } = await caller.request({ op: "status", brief: true });
    if (calls.isClosed) return;
    if (!result.ok) caller.turnAway(replica);
    else if (result.value.kind === "status" && result.value.status.cluster === cluster) {
      caller.tryPeersOf(result.value.status, replica);
      if (result.value.status.peers.some(({ alive }) => !alive)) onPeerDown();
    }
    cancel = later();
  };
  const later = (): () => void => calls.clock.after(ASK_MS, ask, { isIdle: true });
  let cancel = later();
  onAbort(calls.closed, () => cancel());
}
