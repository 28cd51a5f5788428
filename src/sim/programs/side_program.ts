/** A program that uses the library beside the clients of a scenario, on keys of its own. @module */
import type { KvClient } from "../../client/library/kv_client.ts";
import type { CallObserver } from "../../client/library/observer.ts";
import type { ClusterConfig } from "../../config/cluster.ts";
import { Application } from "../clients/application.ts";
import type { Scenario } from "../scenario/scenario.ts";
import type { LinkOptions } from "../world/sim_link.ts";
import { SimSockets } from "../world/sim_sockets.ts";
import type { SimWorld } from "../world/sim_world.ts";
import { failureOf } from "./invoke.ts";

export interface SideOptions extends Omit<LinkOptions, "random"> {
  readonly scenario: Scenario;
  readonly keyspace: string;
  readonly config: () => ClusterConfig;
}

export interface SideProgram {
  readonly application: Application;
  readonly kv: KvClient;
}

export async function startProgram(
  options: SideOptions,
  name: string,
  { members = options.config().members, discover = true, observer }: {
    readonly members?: ClusterConfig["members"];
    readonly discover?: boolean;
    readonly observer?: CallObserver;
  } = {},
): Promise<SideProgram> {
  const { world, keyspace } = options;
  const link = new SimSockets({
    ...options,
    random: world.draw(`link of ${name}`),
    pausedMs: () => application.pausedMs,
    receive: (action) => application.receive(action),
  });
  const application: Application = new Application(world, { name, link, observer, onBusy(): void {} });
  return { application, kv: await application.connect(members, { keyspace, discover, lazy: true }) };
}

/** Lets work run in the background. Its calls may fail, but any other error is a violation. */
export function spawn(world: SimWorld, work: Promise<unknown>): Promise<unknown> {
  world.queue.needsSettling = true;
  return work.catch(failureOf).catch((error) => world.violate("throw", `uncaught error: ${error}`));
}
