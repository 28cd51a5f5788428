import { assert } from "@std/assert";
import { connectTcp } from "../../../src/transport/connection/tcp_connect.ts";

// The sanitizer of resources fails this test if a socket stays open.
Deno.test("an attempt that is aborted just as it connects leaves no socket open", async () => {
  for (let round = 0; round < 10; round++) {
    using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
    const attempt = new AbortController();
    // Each of these timers is overdue when the event loop turns, so that one of the rounds aborts in the right turn.
    const abortAfter = async (turns: number): Promise<void> => {
      for (let turn = 0; turn < turns; turn++) {
        await new Promise((resolve) => {
          setTimeout(resolve);
          for (const endMs = performance.now() + 3; performance.now() < endMs;);
        });
      }
      attempt.abort("late");
    };
    const connected = connectTcp({ host: "127.0.0.1", port: listener.addr.port }, attempt.signal);
    await Promise.all([
      connected.then((socket) => socket.close(), (cause) => assert(cause === "late")),
      abortAfter(round % 5),
    ]);
  }
});
