/**
 * The current members and configuration of a cluster, which can differ from the client's cluster file after a
 * command such as `member add`.
 * @module
 */
import { ok, type Result } from "../../base/failure.ts";
import { printable } from "../../base/printable.ts";
import { ask, silenceMs } from "../../client/ask.ts";
import type { ReplicaAddress } from "../../client/tcp_link.ts";
import { configOf } from "../../config/agreed.ts";
import type { ClusterConfig } from "../../config/cluster.ts";
import type { ConfigStatus } from "../../protocol/agreed.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { Output } from "../text/output.ts";
import type { Asking, Call } from "../text/verb.ts";
import { newestOf, strangerCount } from "./newest.ts";
import { unreadableText } from "./unreadable.ts";

/** Timeout of the request to each replica. */
const ANSWER_MS = 1000;

/**
 * How long to wait for the other replicas after the first answer. The wait is short. Why: a paused replica
 * never answers.
 */
const OTHERS_MS = 100;

/**
 * The outputs on which the warning about an unreadable configuration has been printed, so that a command that polls
 * warns only once.
 */
const warned = new WeakSet<Output>();

/**
 * The newest configuration that these replicas report. Undefined if no replica answers, or if the configuration has
 * never been changed.
 */
export async function changedConfig(
  call: Asking,
  replicas: readonly string[],
): Promise<ConfigStatus | undefined> {
  const newest = await reportedConfig(call, replicas);
  return newest?.number ? newest : undefined;
}

/**
 * The newest configuration that these replicas report; undefined if none answers.
 *
 * Waits until a majority has reported a configuration that has all of `replicas` as members or founders (the members
 * before the cluster's first change), or until all requests have ended, but for at most `OTHERS_MS` after the first
 * answer.
 */
function reportedConfig(
  call: Asking,
  replicas: readonly string[],
): Promise<ConfigStatus | undefined> {
  const { caller } = call;
  return new Promise((resolve) => {
    const known: ConfigStatus[] = [];
    let failed = 0;
    let cancel: (() => void) | undefined;
    const end = (): void => {
      cancel?.();
      resolve(newestOf(known, replicas));
    };
    for (const id of replicas) {
      ask(caller, id, { op: "config" }, silenceMs(call, ANSWER_MS)).then((result) => {
        if (result.ok) {
          known.push(result.value.config);
          cancel ??= caller.clock.after(OTHERS_MS, end);
        } else failed++;
        const fitting = known.filter((config) => strangerCount(config, replicas) === 0);
        if (fitting.length > replicas.length / 2 || known.length + failed === replicas.length) end();
      });
    }
  });
}

/** The members of a cluster, and its configuration if the client has a cluster file. */
export interface PresentCluster {
  readonly members: readonly ReplicaAddress[];
  readonly config?: ClusterConfig;
  /** Set if no replica has reported its configuration, so that the members may be out of date. */
  readonly isAssumed?: true;
}

/**
 * The newest members and configuration that the replicas report. Falls back to what the client already knows if no
 * replica reports a change, or, with a warning, if the client cannot parse the reported configuration. Afterwards,
 * `caller` can send requests to all returned members.
 */
export async function presentCluster(
  { caller, config, timeoutMs, output }: Asking & Partial<Pick<Call, "config" | "output">>,
): Promise<Result<PresentCluster, Failure>> {
  const known = await caller.members();
  if (!known.ok) return known;
  const newest = await reportedConfig({ caller, timeoutMs }, known.value.map(({ id }) => id));
  if (newest === undefined) return ok({ members: known.value, config, isAssumed: true });
  const present = newest.number > 0 ? configOf(newest) : undefined;
  if (present?.ok === false && config !== undefined && output !== undefined && !warned.has(output)) {
    warned.add(output);
    const cause = printable(unreadableText(present.failure));
    output.note(`warning: using the members and keyspaces of the cluster file, because ${cause}`);
  }
  if (!present?.ok) return ok({ members: known.value, config });
  const { members } = present.value;
  caller.follow(newest.number, members);
  return ok({ members, config: config && present.value });
}

/**
 * Connects to the replica that `--coordinator` names. If it is not at the address in the cluster file, asks the others
 * for its present address, because `member replace` may have changed it. Leaves any error to the command's own request.
 */
export async function findCoordinator(call: Asking, replica: string): Promise<void> {
  const { caller } = call;
  const timeoutMs = Math.min(caller.timeoutMs, silenceMs(call, ANSWER_MS));
  const failure = await new Promise<Failure | undefined>((resolve) => {
    const options = { replica, timeoutMs, onOpen: () => resolve(undefined) };
    caller.send({ op: "status" }, options, ({ result }) => resolve(result.ok ? undefined : result.failure));
  });
  // The other replicas would refuse wrong credentials too.
  if (failure !== undefined && failure.code !== "unauthorized") await presentCluster(call);
}
