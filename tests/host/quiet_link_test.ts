/** Tests of a host's link to a peer that it hears only on the peer's own connection. @module */
import { assertEquals } from "@std/assert";
import { Host } from "../../src/host/host.ts";
import type { Heartbeat } from "../../src/messages/heartbeat.ts";
import { TcpTransport } from "../../src/transport/tcp_transport.ts";
import { configOf, freePorts } from "../transport/fake_replica.ts";

Deno.test("A link stays up while an answer takes long, although the peer's heartbeats make the replica's own needless", async () => {
  const dataDirectory = await Deno.makeTempDir();
  const settings = { failure_timeout_ms: 600, heartbeat_interval_ms: 300, anti_entropy_interval_ms: 100 };
  const config = configOf({ ports: freePorts("r1", "r2"), settings });
  const logged: string[] = [];
  const asked = Promise.withResolvers<void>();
  const halt = asked.reject;
  const send = (type: Heartbeat["type"]): void => {
    const message = { type, epoch: "ab", known_epochs: [], wall_ms: Date.now(), recovering: false };
    peer.send({ to: ["r1"], message });
    peer.flush();
  };
  // The peer answers only heartbeats.
  const peer = TcpTransport.start({
    ...{ config, selfId: "r2", epoch: "ab", log: { write: () => {} }, halt },
    onMessages: (_from, messages) => {
      for (const { type } of messages) {
        if (type === "heartbeat") send("heartbeat_ack");
        else if (type !== "heartbeat_ack") asked.resolve();
      }
    },
    onLink: () => {},
    onRequest: () => {},
  });
  // The clock moves only with the heartbeats, so that a busy machine makes none of them late.
  const { now } = performance;
  let nowMs = performance.now();
  performance.now = () => nowMs;
  using _clock = { [Symbol.dispose]: () => void (performance.now = now) };
  const timer = setInterval(() => {
    nowMs += 50;
    send("heartbeat");
  }, 50);
  const write = (_level: string, _text: string, fields?: object): void =>
    void logged.push(JSON.stringify(fields ?? {}));
  const host = await Host.start({ config, id: "r1", dataDirectory, log: { write }, halt });
  try {
    await asked.promise;
    const endMs = nowMs + 4 * settings.failure_timeout_ms;
    while (nowMs < endMs) await new Promise((resolve) => setTimeout(resolve, 50));
    assertEquals(logged.filter((line) => line.includes("no answer in time")), []);
  } finally {
    clearInterval(timer);
    performance.now = now;
    await Promise.all([host.stop(), peer.stop({ drainMs: 0 })]);
    await Deno.remove(dataDirectory, { recursive: true });
  }
});
