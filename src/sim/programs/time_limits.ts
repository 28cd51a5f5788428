/** Works out the time limits of the programs in a scenario, as `connect` does. @module */
import type { TimeLimits } from "../../checker/calls/fail_fast.ts";
import { ATTEMPT_MS } from "../../client/library/open_client.ts";
import { configsOf, type Scenario } from "../scenario/scenario.ts";

/** A program with the cluster file gives an attempt this much more than `request_timeout_ms`. */
const GRACE_MS = 500;

/**
 * Computes the time limits of a scenario's programs. Requires: the first configuration of the scenario is
 * valid.
 */
export function timeLimitsOf({ cluster, clients }: Pick<Scenario, "cluster" | "clients">): TimeLimits {
  const { requestTimeoutMs } = configsOf({ cluster, changes: [] })[0]!.settings;
  const attemptMs = clients.hasFile ? requestTimeoutMs + GRACE_MS : ATTEMPT_MS;
  return { requestTimeoutMs, attemptMs, callMs: clients.defaultLimits ? 2 * attemptMs : clients.timeoutMs };
}
