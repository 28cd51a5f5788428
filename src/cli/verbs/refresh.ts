/** Refreshes the output of `top` and `status --watch` until interrupted or until `--for` expires. @module */
import { silenceMs } from "../../client/ask.ts";
import { presentCluster } from "../cluster/present.ts";
import { reportFailure } from "../text/receipt.ts";
import { Screen, stopAtQ } from "../text/screen.ts";
import { pauseFor, StopSignal } from "../text/stop_signal.ts";
import { durationFlag, type FlagValues } from "../text/syntax.ts";
import type { Call } from "../text/verb.ts";
import { explainSilence } from "../view/cluster.ts";
import { askStatuses } from "../../view/ask_statuses.ts";
import type { StatusView } from "../../view/statuses.ts";

/** Default time between two refreshes. */
const EVERY_MS = 1000;

/** Flags of the verbs that refresh their output. */
export const REFRESH_FLAGS = {
  every: durationFlag("time between two refreshes, such as 500ms; default 1s"),
  for: durationFlag("stop after this time, such as 30s; default: run until Ctrl-C or q"),
};

export type RefreshTimes = FlagValues<typeof REFRESH_FLAGS>;

/** Shows the statuses of all replicas repeatedly, until Ctrl-C, `q` or the time limit. */
export async function refresh(
  call: Call,
  { every: everyMs = EVERY_MS, for: forMs = Infinity }: RefreshTimes,
  show: (views: readonly StatusView[], screen: Screen) => void,
): Promise<number> {
  const { caller, output } = call;
  const cluster = await presentCluster(call);
  if (!cluster.ok) return reportFailure(cluster.failure, output);
  let { members } = cluster.value;
  using signal = new StopSignal(() => {});
  using screen = new Screen();
  using _keys = stopAtQ(signal);
  const beginMs = performance.now();
  while (!signal.stop.signal.aborted && !output.isUnread && !screen.isUnread) {
    const askedMs = performance.now();
    const [views, next] = await Promise.all([
      askStatuses(caller, members, silenceMs(call, everyMs)),
      presentCluster(call),
    ]);
    if (next.ok) members = next.value.members;
    show(await Promise.all(views.map((view) => explainSilence(call, view))), screen);
    const nowMs = performance.now();
    if (nowMs - beginMs >= forMs) break;
    await pauseFor(Math.min(askedMs + everyMs, beginMs + forMs) - nowMs, signal.stop.signal);
  }
  return 0;
}
