/**
 * Dials one peer, and starts extra ("spare") dials while the peer does not answer. The first dial to receive a
 * hello wins. The other dials are closed before they have sent anything, so the peer cannot replace the winner's
 * connection with one of them. Earlier dials keep running, so a link that is only slow loses no time.
 * @module
 */
import { ok } from "../base/failure.ts";
import type { LineChannel, Socket } from "./connection/line_channel.ts";
import { greet, type Greeter, type Greeting } from "./greeting.ts";

export const TOO_LATE = "no hello or welcome in time";

export interface Dialler extends Greeter {
  connect(): Promise<Socket>;
  nowMs(): number;
  /**
   * Calls `dial` to start an extra dial if the peer takes too long to answer. The returned function cancels the call.
   */
  whenSpare(dial: () => void): () => void;
  /** Called when a dial has connected. */
  onConnected(): void;
  onHello(tookMs: number): void;
}

/** The dials that compete for one connection. */
export class DialRace {
  readonly #dialler: Dialler;
  readonly #outcome = Promise.withResolvers<Greeting | string>();
  /** The dials that may still win. */
  readonly #dials = new Set<{ channel?: LineChannel }>();
  #winner: LineChannel | undefined;
  #cancelSpare = (): void => {};

  constructor(dialler: Dialler) {
    this.#dialler = dialler;
    this.#add();
  }

  /**
   * Resolves with the winning connection and the peer's first line, or with the reason why no dial has won. The caller
   * must close the winner's channel.
   */
  get outcome(): Promise<Greeting | string> {
    return this.#outcome.promise;
  }

  /** Gives up, unless the race is over. */
  close(reason: string): void {
    this.#dropDials(reason);
    this.#outcome.resolve(reason);
  }

  /** Gives up, and also closes the winner's connection. */
  discard(): void {
    this.close(TOO_LATE);
    this.#winner?.close(TOO_LATE);
  }

  #dropDials(reason: string): void {
    this.#cancelSpare();
    for (const { channel } of this.#dials) channel?.close(reason);
    this.#dials.clear();
  }

  #add(): void {
    this.#cancelSpare = this.#dialler.whenSpare(() => this.#add());
    this.#dial().catch(this.#outcome.reject);
  }

  async #dial(): Promise<void> {
    const dialler = this.#dialler;
    const dial: { channel?: LineChannel } = {};
    const beganMs = dialler.nowMs();
    this.#dials.add(dial);
    const socket = await dialler.connect().catch(String);
    if (typeof socket === "string") {
      // End the race with this failure, unless another dial has already connected.
      const isLast = this.#dials.delete(dial) && ![...this.#dials].some(({ channel }) => channel);
      return isLast ? this.close(socket) : undefined;
    }
    if (!this.#dials.has(dial)) return dialler.channelOver(socket).close(TOO_LATE);
    dialler.onConnected();
    const greeting = await greet(socket, {
      channelOver: (over) => dial.channel = dialler.channelOver(over),
      // Pick the winner as soon as its unencrypted hello arrives, so that only one dial pays for a TLS handshake.
      secure: (plain, hello) => {
        if (!this.#dials.delete(dial)) return ok(undefined);
        this.#dropDials(TOO_LATE);
        this.#dials.add(dial);
        dialler.onHello(dialler.nowMs() - beganMs);
        return dialler.secure(plain, hello);
      },
    });
    if (!this.#dials.has(dial)) return;
    if (!greeting.ok) return this.close(greeting.failure.message);
    this.#dials.delete(dial);
    this.#dropDials(TOO_LATE);
    this.#winner = greeting.value.channel;
    this.#outcome.resolve(greeting.value);
  }
}
