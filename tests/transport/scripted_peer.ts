/** Runs a real link in simulated time, against a peer whose answers are late or lost. @module */
import { ok } from "../../src/base/failure.ts";
import { REPLICA_PROTOCOL_VERSION } from "../../src/protocol/protocol_version.ts";
import { settle } from "../../src/sim/world/settle.ts";
import type { Socket } from "../../src/transport/connection/line_channel.ts";
import { type LinkContext, PeerLink } from "../../src/transport/peer_link.ts";
import { configOf } from "./fake_replica.ts";

/** How long the peer's answers to one dial take. A lost one takes `Infinity`. */
export interface Delays {
  readonly helloMs: number;
  readonly welcomeMs: number;
}

const NONCE = "0".repeat(32);
const HELLO = { protocol: 1, cluster: "lab", id: "r2", epoch: "ab", nonce: NONCE, auth: false };

/** The listener r2, and the clock. */
export class ScriptedPeer {
  readonly #script: (index: number, nowMs: number) => Delays;
  readonly #timers = new Set<{ readonly dueMs: number; wake(): void }>();
  #nowMs = 0;
  #upMs = Infinity;
  dialCount = 0;
  /** The dials that are open, and the last one that has sent a hello, which a listener would keep. */
  readonly open = new Set<number>();
  kept: number | undefined;

  constructor(script: (index: number, nowMs: number) => Delays) {
    this.#script = script;
  }

  /** The time that a new link needs to come up; `Infinity` if it is still down after `limitMs`. */
  async linkMs(limitMs = 10_000): Promise<number> {
    const { members, settings } = configOf({ ports: { r1: 1, r2: 2 }, settings: { redial_cap_ms: 1000 } });
    const link = new PeerLink(members[1]!, this.#context(settings));
    for (let ms = 0; ms <= limitMs; ms += 100) this.#after(ms, () => link.sweep(ms));
    void link.run();
    await settle();
    while (this.#upMs === Infinity && this.#nowMs < limitMs) {
      const next = [...this.#timers].reduce((a, b) => b.dueMs < a.dueMs ? b : a);
      this.#timers.delete(next);
      this.#nowMs = next.dueMs;
      next.wake();
      await settle();
    }
    return this.#upMs;
  }

  #after(delayMs: number, wake: () => void): () => void {
    const timer = { dueMs: this.#nowMs + delayMs, wake };
    this.#timers.add(timer);
    return () => this.#timers.delete(timer);
  }

  #accept(): Socket {
    const index = this.dialCount++;
    const { helloMs, welcomeMs } = this.#script(index, this.#nowMs);
    const lines = Array.from({ length: 3 }, () => Promise.withResolvers<object | undefined>());
    const hello = { ...HELLO, replicas: REPLICA_PROTOCOL_VERSION, line_bytes_max: 70_000 };
    let readCount = 0;
    this.open.add(index);
    this.#after(helloMs, () => lines[0]!.resolve({ hello }));
    return {
      read: async (buffer) => {
        const line = await lines[readCount++]?.promise;
        return line ? new TextEncoder().encodeInto(`${JSON.stringify(line)}\n`, buffer).written : null;
      },
      write: (bytes) => {
        this.kept = index;
        this.#after(welcomeMs, () => lines[1]!.resolve({ welcome: { digest: {} } }));
        return Promise.resolve(bytes.length);
      },
      closeWrite: () => Promise.resolve(),
      close: () => {
        this.open.delete(index);
        for (const line of lines) line.resolve(undefined);
      },
    };
  }

  #context(settings: LinkContext["settings"]): LinkContext {
    const ignore = (): undefined => {};
    return {
      self: { id: "r1", cluster: "lab", epoch: "cd", digest: {}, memberIds: new Set(["r1", "r2"]) },
      settings,
      nowMs: () => this.#nowMs,
      drawNonce: () => NONCE,
      uint32: () => 0,
      connect: () => Promise.resolve(this.#accept()),
      secure: () => ok(undefined),
      after: (delayMs, wake) => this.#after(delayMs, wake),
      onState: () => this.#upMs = this.#nowMs,
      onHeard: ignore,
      onSilent: ignore,
      onMessages: ignore,
      onSkipped: ignore,
      onRejected: ignore,
      callerOf: ignore,
      onUnreachable: ignore,
      warn: ignore,
      halt: (cause) => {
        throw cause;
      },
    };
  }
}
