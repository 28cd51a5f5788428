/** `smoke/http_shortage_test.ts` has the listener after a real lack of descriptors. @module */
import { assertEquals } from "@std/assert";
import { setImmediate } from "node:timers/promises";
import { Listener } from "../../src/http/server/listener.ts";

Deno.test("Without a lack of descriptors, a connection that meets a sweep is not suspected of having waited", async () => {
  const arrivals: object[] = [];
  const listener = await Listener.start({
    place: { host: "127.0.0.1", port: 0 },
    onSocket(socket, arrival): void {
      socket.destroy();
      arrivals.push(arrival);
    },
    onShortage(): void {},
  });
  const connecting = Deno.connect({ hostname: "127.0.0.1", port: listener.port });
  while (arrivals.length === 0) {
    listener.sweep();
    await setImmediate();
  }
  (await connecting).close();
  await listener.close();
  assertEquals(arrivals, [{ mayHaveWaited: false }]);
});
