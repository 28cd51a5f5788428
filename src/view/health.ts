/** The one verdict on the health of a cluster, for `status`, `top`, the dashboard and the metrics. @module */
import { counted, listed } from "../base/counted.ts";
import { buildText } from "../base/quartet_version.ts";
import type { Remedy } from "../protocol/remedy.ts";
import type { Status } from "../protocol/status.ts";
import type { Cause } from "./causes.ts";
import { disagreements } from "./disagreement.ts";
import { splitGroups } from "./groups.ts";
import { bytesText } from "./machines.ts";
import { forksAmong, remediesOf, straysAmong } from "./remedies.ts";
import { stateOf, statusesIn, type StatusView } from "./statuses.ts";

/** `failing`: some requests that name no level fail. `degraded`: anything else is wrong. In the order of the metric. */
export const HEALTH_STATES = ["healthy", "degraded", "failing"] as const;

export interface Health {
  /** `unknown`: nothing that the client may see is wrong, but it may not see everything. */
  readonly state: typeof HEALTH_STATES[number] | "unknown";
  /** Such as `degraded: 3 of 4 replicas are ready`. */
  readonly summary: string;
  /** What is wrong, why, and what to do. The texts come from other processes, and may contain anything. */
  readonly problems: readonly string[];
  /** The same problems, grouped by what has failed. */
  readonly causes: readonly Cause[];
  /** What to do, the least harmful first. Absent if nothing is wrong, or if waiting is all that helps. */
  readonly remedies?: readonly Remedy[];
}

export function healthIn(views: readonly StatusView[]): Health {
  const health = healthOf(views.map(({ replica }) => replica.id), statusesIn(views));
  if (!views.some(({ isLimited }) => isLimited)) return health;
  const state = health.state === "healthy" ? "unknown" : health.state;
  return {
    state,
    summary: health.summary.replace(health.state, state),
    problems: [
      ...health.problems,
      "the token lacks the right monitor, so most problems and numbers are hidden",
    ],
    causes: health.causes,
  };
}

/** `asked` has the ids of all replicas that were asked, and `statuses` the answers. */
export function healthOf(
  asked: readonly string[],
  statuses: readonly Status[],
): Health & { readonly state: typeof HEALTH_STATES[number] } {
  const silent = statuses.length === 0
    ? []
    : asked.filter((id) => !statuses.some((status) => status.id === id));
  const splits = Array.from(
    splitGroups(statuses),
    ([keyspace, sides]) =>
      `${keyspace} has separate groups on ${
        sides.map((ids) => ids.join(" ")).join(" and on ")
      }, which may contradict each other; ` +
      "start the replicas of the wrong one with --rebuild",
  );
  const forks = forksAmong(statuses).map(({ id, configuration }) =>
    `${id} has another configuration ${
      configuration!.number
    } than the others, because their directories are from different times; start it with --rebuild`
  );
  // Before the first change, `disagreements` says how the files differ.
  const strays = statuses.some(({ identity }) => identity !== undefined) ? straysAmong(statuses) : [];
  const problems = [
    ...splits,
    ...forks,
    ...strays.map((id) => `${id} belongs to another cluster of the same name; start it with --rebuild`),
    ...unservedLevels(statuses),
    ...silent.map((id) =>
      `${id} does not answer: start, resume or restart it; after a lost disk or machine, see quartet help troubleshooting`
    ),
    ...cutLinks(statuses),
    ...statuses.flatMap(ownProblems),
    ...disagreements(statuses),
    ...mixedVersions(statuses),
  ];
  const ready = statuses.filter((status) => status.ready && !status.recovering);
  const failing = statuses.filter(({ unserved = [], symptoms = [], disk_full }) =>
    disk_full || unserved.some((each) => each.default_level) ||
    symptoms.some(({ name }) => name === "clock_ahead")
  ).map(({ id }) => id);
  const failure = splits.length + forks.length > 0
    ? "the replicas may contradict each other"
    : failing.length > 0
    ? `requests fail through ${listed(failing)}`
    : undefined;
  const isFailing = failure !== undefined || !statuses.some((status) => status.ready);
  const isWell = problems.length === 0 &&
    statuses.every((status) => stateOf(status) === "ready" && status.peers.every(({ alive }) => alive));
  const state = isFailing ? "failing" : isWell ? "healthy" : "degraded";
  const remedies = remediesOf(asked, statuses);
  const more = problems.length === 0 ? "" : `; ${counted(problems.length, "problem")}`;
  return {
    state,
    summary: `${state}: ${failure ?? `${ready.length} of ${asked.length} replicas are ready`}${more}`,
    problems,
    causes: problems.map((text) => ({ kind: "other", replicas: [], text, effects: [] })),
    ...(remedies.length > 0 && { remedies }),
  };
}

/** One line for all keyspaces and replicas that lack the same levels for the same reason. */
function unservedLevels(statuses: readonly Status[]): string[] {
  const all = statuses.flatMap(({ id, unserved = [] }) => unserved.map((each) => ({ id, ...each })));
  const causes = Map.groupBy(all, ({ levels, partly, reason }) => [levels, partly, reason].join(";"));
  return [...causes.values()].flatMap((same) => {
    const byKeyspace = [...Map.groupBy(same, ({ keyspace }) => keyspace)];
    const byReplicas = Map.groupBy(byKeyspace, ([, of]) => listed(of.map(({ id }) => id)));
    const { levels, some_keys, partly = some_keys ? levels : [], reason } = same[0]!;
    const never = levels.filter((level) => !partly.includes(level));
    const some = `can serve ${listed(partly)} only for some keys`;
    return Array.from(byReplicas, ([ids, keyspaces]) => {
      const names = listed(keyspaces.map(([name]) => name));
      if (never.length === 0) return `${ids} ${some} of ${names}: ${reason}`;
      return `${ids} cannot serve ${listed(never, "or")} in ${names}${
        partly.length > 0 ? `, and ${some}` : ""
      }: ${reason}`;
    });
  });
}

/** Replicas that both answer, but do not reach each other, and for which `disagreements` has no better reason. */
function cutLinks(statuses: readonly Status[]): string[] {
  const isChanged = statuses.some(({ identity }) => identity !== undefined);
  const unreached = ({ peers, digest, warnings = [] }: Status): string =>
    listed(
      peers.filter(({ id, alive, reached_by }) =>
        !alive && reached_by === undefined && !warnings.some(({ name }) => name === `unreachable:${id}`) &&
        statuses.some((other) =>
          other.id === id && (isChanged || JSON.stringify(other.digest) === JSON.stringify(digest))
        )
      ).map(({ id }) => id),
      "or",
    );
  const advice = statuses.some(({ faults = [] }) => faults.length > 0)
    ? "a fault is active; quartet client fault heal ends it"
    : "check the network, and their logs";
  return [...Map.groupBy(statuses, unreached)].filter(([ids]) => ids !== "").map(([ids, from]) =>
    `${listed(from.map(({ id }) => id))} cannot reach ${ids}, although all of them run: ${advice}`
  );
}

function ownProblems({ id, warnings = [], symptoms = [], reason, storage, disk_full }: Status): string[] {
  const texts = [...warnings, ...symptoms].map(({ text }) => text);
  if (disk_full && !warnings.some(({ name }) => name.startsWith("disk"))) {
    texts.push("the disk is full, so writes are refused; delete keys or free space");
  }
  if (storage?.stalled) {
    texts.push(`writes wait for the disk; compactions have ${bytesText(storage.debt_bytes)} left to write`);
  }
  return [...texts.map((text) => `${id}: ${text}`), ...reason === undefined ? [] : [reason]];
}

function mixedVersions(statuses: readonly Status[]): string[] {
  const builds = Map.groupBy(statuses, ({ version, commit }) => buildText(version, commit));
  const sides = Array.from(builds, ([build, on]) => `${build} on ${on.map(({ id }) => id).join(" ")}`);
  return sides.length < 2
    ? []
    : [`the replicas run different versions: ${sides.join(", ")}; finish the upgrade`];
}
