/** Counts what clients send to a simulated cluster. @module */
import { SimSockets } from "../../src/sim/world/sim_sockets.ts";

/** Counts the requests of all clients, until it is disposed. */
export function countRequests(): { count(): number } & Disposable {
  const { attempt } = SimSockets.prototype;
  let count = 0;
  SimSockets.prototype.attempt = function (...given): void {
    count++;
    attempt.apply(this, given);
  };
  return { count: () => count, [Symbol.dispose]: () => void (SimSockets.prototype.attempt = attempt) };
}
