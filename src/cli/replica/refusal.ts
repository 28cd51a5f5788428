/** Recognizes the errors that refuse the start of a replica, for `quartet replica` and its `--check`. @module */
import { describeHalt } from "../../host/process.ts";
import { UnreadableError } from "../../host/unreadable.ts";
import { DamagedConfigurationError } from "../../start/find_cluster.ts";
import { DamagedRecordError } from "../../start/private_secret.ts";
import { UsageError } from "../text/arguments.ts";
import { EXIT_MISUSE } from "../text/exit_codes.ts";

export function isRefusal(cause: unknown): cause is Error {
  return [UsageError, UnreadableError, DamagedConfigurationError, DamagedRecordError].some((kind) =>
    cause instanceof kind
  );
}

export function refusalExit(refusal: unknown): number {
  return refusal instanceof UnreadableError ? describeHalt(refusal).exitCode : EXIT_MISUSE;
}
