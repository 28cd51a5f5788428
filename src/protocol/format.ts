/** The data formats of a cluster, which say what its replicas may write; see `storage/FORMAT.md`. @module */
import { advised } from "../base/problem.ts";
import type { Failure } from "./failure.ts";

/** The format that the previous release reads. It is also the format of a replica that names none. */
export const BASE_FORMAT = 5;

/** The first format with commands for batches and ranges. */
export const BULK_FORMAT = 6;

/** The newest format that this release reads, which a new cluster and `upgrade finish` take. */
export const FORMAT = BULK_FORMAT;

export const FINISH_COMMAND = "quartet client upgrade finish";

/** Tells an operator about the old format. `command` is `FINISH_COMMAND`, as this operator must type it. */
export function oldFormatText(command = FINISH_COMMAND): string {
  return `the cluster still has data format ${BASE_FORMAT}, without fast batches and atomic range deletes; ` +
    `once you need no way back to the previous release, run ${command}`;
}

/** The refusal of `what`, such as "a range delete in a transaction", in a cluster below `BULK_FORMAT`. */
export function needsUpgrade(what: string): Failure {
  return {
    code: "unsupported_version",
    ...advised(
      `${what} needs data format ${BULK_FORMAT}, which the cluster does not have yet`,
      `upgrade all replicas, and then run ${FINISH_COMMAND}`,
    ),
  };
}
