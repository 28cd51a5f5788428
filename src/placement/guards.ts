/**
 * Refuses changes that would lose data. The replica that proposes a change asks here, whether a command, a request or
 * an edited file wants it. The command line asks too, to say so before it asks for a confirmation.
 * @module
 */
import { type Agreed, configOf, memberTables } from "../config/agreed.ts";
import type { Failure } from "../protocol/failure.ts";
import { startWith } from "../protocol/remedy.ts";
import { keyspacesOf } from "./keyspace.ts";

type Objection = Pick<Failure, "message" | "remedy">;

/** Why `next` must not follow `present`; undefined if it may. */
export function changeProblem(present: Agreed, next: Agreed): Objection | undefined {
  return joinersProblem(present, next) ?? goneProblem(present, next);
}

/** More new members would be enough to confirm each other as the founders of a cluster. */
function joinersProblem({ content, former, step }: Agreed, next: Agreed): Objection | undefined {
  const members = memberTables(step === "copy" ? former! : content).map(({ id }) => id);
  const count = memberTables(next.content).filter(({ id }) => !members.includes(id)).length;
  if (count <= members.length + 1) return undefined;
  return {
    message: `${count} new replicas are too many for a cluster of ${members.length}; add at most ${
      members.length + 1
    }`,
  };
}

/** Members are declared gone one after the other too, so all of this move count. */
function goneProblem(present: Agreed, { gone = [], content }: Agreed): Objection | undefined {
  const config = configOf(present);
  if (!config.ok || gone.every((id) => present.gone?.includes(id))) return undefined;
  for (const keyspace of keyspacesOf(config.value).values()) {
    const { name } = keyspace;
    const bare = keyspace.replicasAfter(undefined).find((replicas) =>
      replicas.every((id) => gone.includes(id))
    );
    if (bare === undefined || !Object.hasOwn(content.keyspace as object, name)) continue;
    const last = bare.find((id) => !present.gone?.includes(id)) ?? bare[0]!;
    return {
      message: `keyspace ${name} has keys with copies only on ${
        bare.join(", ")
      }; first start a replica that has them, or if they are lost, an empty one as ${last}`,
      remedy: {
        ...startWith([last], "", `starts ${last}, if need be empty`),
        loses: `the keys of ${name} that only ${bare.join(" ")} had`,
      },
    };
  }
  return undefined;
}
