/**
 * Finds replicas that disagree on their cluster, its configuration, or the Raft group of a keyspace.
 *
 * While a member is silent, no side is called wrong. The silent member might tip the balance, and a replica that
 * seems to be wrong may have the only live copy of a write.
 * @module
 */
import { listed } from "../base/counted.ts";
import type { Status } from "../protocol/status.ts";
import { splitGroups } from "./groups.ts";
import type { Problem } from "./problem_text.ts";
import { downAndUnasked, forksAmong, newStraysAmong, straysAmong } from "./remedies.ts";

const REBUILD_ADVICE = "start it with --rebuild";

export function contradictions(asked: readonly string[], statuses: readonly Status[]): Problem[] {
  const unanswered = asked.filter((id) => !statuses.some((status) => status.id === id));
  // Strays are members that belong to another cluster of the same name. Report them only once the first change of the
  // configuration has given a cluster its identity (a random id). Before that, `differingFields` reports the same
  // replicas, and says how their cluster files differ.
  const isChanged = statuses.some(({ identity }) => identity !== undefined);
  const strays = isChanged ? straysAmong(statuses, unanswered) : [];
  const members = statuses.filter(({ id }) => !strays.includes(id));
  const silent = [...unanswered, ...downAndUnasked(asked, members)];
  const forks = forksAmong(statuses);
  if (silent.length === 0) {
    return [
      ...splitProblems(statuses, "start the replicas of the wrong one with --rebuild"),
      ...forks.map(forkProblem),
      ...strays.map(strayProblem),
    ];
  }
  const remedy = `first start ${
    listed(silent)
  }, on an empty directory if the data is lost, and then ask status again`;
  const disagreement = (kind: Problem["kind"], among: readonly Status[], subject: string): Problem => {
    const replicas = among.map(({ id }) => id);
    return { kind, replicas, text: `${listed(replicas)} do not all have the same ${subject}`, remedy };
  };
  const forked = statuses.filter(({ identity, configuration }) =>
    forks.some((fork) => fork.identity === identity && fork.configuration!.number === configuration?.number)
  );
  const newStrays = newStraysAmong(statuses).filter((id) => strays.includes(id));
  const isInDoubt = strays.some((id) => !newStrays.includes(id));
  return [
    ...splitProblems(statuses, remedy),
    ...forked.length > 0 ? [disagreement("fork", forked, "history of the configuration")] : [],
    ...newStrays.map(strayProblem),
    ...isInDoubt ? [disagreement("stray", statuses, "cluster identity")] : [],
  ];
}

function splitProblems(statuses: readonly Status[], remedy: string): Problem[] {
  return Array.from(splitGroups(statuses), ([keyspace, sides]): Problem => {
    const places = sides.map((ids) => ids.join(" ")).join(" and on ");
    const text = `${keyspace} has separate groups on ${places}, which may contradict each other`;
    return { kind: "split", replicas: sides.flat(), text, remedy };
  });
}

function forkProblem({ id, configuration }: Status): Problem {
  const text = `${id} has another configuration ${configuration!.number} than the others, ` +
    "because their directories are from different times";
  return { kind: "fork", replicas: [id], text, remedy: REBUILD_ADVICE };
}

function strayProblem(id: string): Problem {
  const text = `${id} belongs to another cluster of the same name`;
  return { kind: "stray", replicas: [id], text, remedy: REBUILD_ADVICE };
}
