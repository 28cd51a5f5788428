/**
 * Plays the answering side in a separate thread: listens at the address of the absent member, which the replicas dial,
 * and dials it with a token too. If that client throws, the thread fails.
 * @module
 */
import { parentPort, workerData } from "node:worker_threads";
import { Random } from "../../src/base/random.ts";
import { ConnectError, Connection } from "../../src/client/connection.ts";
import type { ClusterConfig } from "../../src/config/cluster.ts";
import { PROTOCOL_VERSION, REPLICA_PROTOCOL_VERSION } from "../../src/protocol/protocol_version.ts";
import { encodeToken, TOKEN_PREFIX } from "../../src/protocol/rights.ts";
import { generateSecret } from "../../src/transport/secret_proof.ts";
import { fingerprintOfSecret } from "../../src/transport/tls/authority.ts";
import { Impostor } from "../../tests/harness/impostor.ts";
import { sleep } from "./budget.ts";
import { ABSENT_ID } from "./faults.ts";
import { drawAct, materialsOf } from "./forgeries.ts";

export interface AnswererOrder {
  readonly config: ClusterConfig;
  readonly seed: number;
  /** How often the client dials in a second, at most. */
  readonly rate: number;
}

export interface Answered {
  /** Connections of replicas and of the client. */
  connections: number;
  /** The first line that should not have been sent. */
  leak?: string;
}

const DIAL_MS = 200;

async function answer({ config, seed, rate }: AnswererOrder): Promise<void> {
  const random = new Random(seed);
  const secret = config.secret ?? generateSecret();
  const materials = await materialsOf(secret);
  const { id, host, port } = config.members.find(({ id }) => id === ABSENT_ID)!;
  const hello = {
    ...{ protocol: PROTOCOL_VERSION, cluster: config.cluster, id, epoch: "ab", nonce: "0".repeat(32) },
    ...{ auth: config.secret !== undefined, line_bytes_max: 9999, replicas: REPLICA_PROTOCOL_VERSION },
  };
  const answered: Answered = { connections: 0 };
  const onEnd = ({ line, isSecure }: { readonly line: string; readonly isSecure: boolean }): void => {
    answered.connections++;
    // Without TLS, a replica greets whoever answers.
    const isSecret = isSecure || config.settings.tls === "required" || line.includes(TOKEN_PREFIX);
    if (line !== "" && isSecret) answered.leak ??= line.slice(0, 100);
    parentPort!.postMessage(answered);
  };
  await Impostor.listen(() => ({ ...drawAct(random, materials, hello), onEnd }), port, host);
  const fingerprint = fingerprintOfSecret(secret);
  const token = encodeToken({ name: "fuzz", random: "ab".repeat(32), fingerprint, requiresTls: true });
  for (;; await sleep(1000 / rate)) {
    await Connection.open({ host, port, secret: token, timeoutMs: DIAL_MS }).catch((error) => {
      if (!(error instanceof ConnectError)) throw error;
    });
  }
}

if (parentPort !== null) await answer(workerData);
