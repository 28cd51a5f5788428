/** The code that a simulated process runs: that of this checkout, or of an earlier release. @module */
import { QUARTET_VERSION } from "../../base/quartet_version.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import { isAnswer } from "../../messages/envelope.ts";
import { writesForLost } from "../../placement/lost_keys.ts";
import { REPLICA_PROTOCOL_VERSION } from "../../protocol/protocol_version.ts";
import { runningConfig, startOf } from "../../replica/configuration/configuration_start.ts";
import { keepConfiguration, readConfiguration } from "../../replica/configuration_file.ts";
import { mergeOf } from "../../replica/merge.ts";
import { leavesOf } from "../../replica/merkle/leaves.ts";
import { Replica } from "../../replica/replica.ts";
import { Runner } from "../../replica/runner.ts";
import { Engine } from "../../storage/engine.ts";
import { openIdentity } from "../../storage/identity.ts";
import { carryLine, encodeCarrying, encodeMessage } from "../../transport/codec/message.ts";
import { parseRequestLine } from "../../transport/codec/request.ts";

/**
 * The functions and classes of this checkout that determine a process's disk format, its messages to peers, and the
 * requests that it understands. To simulate an earlier release, a run uses that release's exports of the same names.
 */
export const THIS_RELEASE = {
  QUARTET_VERSION,
  REPLICA_PROTOCOL_VERSION,
  Engine,
  Replica,
  Runner,
  carryLine,
  encodeCarrying,
  encodeMessage,
  isAnswer,
  keepConfiguration,
  leavesOf,
  mergeOf,
  openIdentity,
  parseRequestLine,
  readConfiguration,
  runningConfig,
  startOf,
  writesForLost,
};

export type Release = Readonly<typeof THIS_RELEASE>;

/** Chooses the code for a start of a replica. `startCount` is 1 at its first start. */
export type ReleaseOf = (id: ReplicaId, startCount: number) => Release;
