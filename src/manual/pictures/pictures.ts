/**
 * The pictures of the manual. Each is defined by a link of the playground: `deno task pictures` plays that link
 * and draws the SVG file.
 * @module
 */
import getQuorum from "./get_quorum.svg" with { type: "text" };
import notLinearizable from "./not_linearizable.svg" with { type: "text" };
import putQuorum from "./put_quorum.svg" with { type: "text" };
import raftLogs from "./raft_logs.svg" with { type: "text" };
import raftPut from "./raft_put.svg" with { type: "text" };
import ring from "./ring.svg" with { type: "text" };

/**
 * Builds the part of a playground link after `/playground#`. Each action begins with its time; see
 * `playground/plan.ts`.
 */
function link(replicas: number, kind: string, atMs: number, actions: readonly string[]): string {
  return [`seed=1&replicas=${replicas}&kind=${kind}&challenge=&at=${atMs}`, ...actions].join("&do=");
}

const R3_MISSES_A_PUT = ["0,put,r1,ALL,x,old", "300,isolate,r3", "300,put,r1,QUORUM,x,new"];

/** The pictures, by file name. `playground` is the link that shows the picture's run at the same moment. */
export const PICTURES: Readonly<Record<string, { readonly svg: string; readonly playground?: string }>> = {
  put_quorum: { svg: putQuorum, playground: link(3, "reads", 600, R3_MISSES_A_PUT) },
  get_quorum: {
    svg: getQuorum,
    playground: link(3, "reads", 1500, [...R3_MISSES_A_PUT, "600,heal", "1100,get,r3,QUORUM,x"]),
  },
  not_linearizable: {
    svg: notLinearizable,
    playground: link(3, "bare", 1000, [
      "0,put,r1,ALL,x,old",
      "300,isolate,r1",
      "300,put,r1,QUORUM,x,new",
      // Reconnect r1 and r2: `cut` toggles a link, and `isolate` has already cut this one.
      "500,cut,r1,r2",
      "500,get,r1,QUORUM,x",
      "800,get,r3,QUORUM,x",
    ]),
  },
  ring: { svg: ring, playground: link(4, "ring", 600, ["0,put,r1,ALL,cart,milk"]) },
  raft_put: {
    svg: raftPut,
    playground: link(3, "strong", 2700, [
      "0,put,r2,LINEARIZABLE,x,old",
      "2000,put,r2,LINEARIZABLE,x,new",
    ]),
  },
  raft_logs: {
    svg: raftLogs,
    playground: link(3, "strong", 800, [
      "0,put,r1,LINEARIZABLE,x,old",
      "400,isolate,r3",
      "400,put,r1,LINEARIZABLE,x,new",
      "410,put,r1,LINEARIZABLE,x,newer",
    ]),
  },
};
