/** How the transport handles errors of `accept`. The sockets are real, and the errors are injected. @module */
import { assert, assertEquals } from "@std/assert";
import { imitate } from "../harness/imitated_system.ts";
import { SweepClock } from "../harness/sweep_clock.ts";
import { configOf, FakeReplica, RawClient } from "./fake_replica.ts";

const SHORTAGE = new Error("Too many open files (os error 24)");
const CLIENTS = 8;

type Mishap = (socket: Deno.TcpConn) => void;

function failingAccept(error: Error): Mishap {
  return (socket) => {
    socket.close();
    throw error;
  };
}

async function isServed(client: RawClient): Promise<boolean> {
  await client.send('{"id":1,"op":"get","key":1}\n');
  const first = await client.line();
  return (first?.hello ? await client.line() : first)?.ok === true;
}

interface Scene {
  readonly replica: FakeReplica;
  readonly clock: SweepClock;
  readonly clients: readonly RawClient[];
  readonly victim: RawClient;
  open(): Promise<RawClient>;
}

/** A replica with some clients, whose next connection has met the mishap. */
async function replicaAfter(mishap: Mishap, stack: AsyncDisposableStack): Promise<Scene> {
  const { listen } = Deno;
  let count = 0;
  using _system = imitate(Deno.build.os, {
    listen: (options: Deno.TcpListenOptions) => {
      const listener = listen(options);
      const accept = listener.accept.bind(listener);
      listener.accept = async () => {
        const socket = await accept();
        if (count++ === CLIENTS) mishap(socket);
        return socket;
      };
      return listener;
    },
  });
  const clock = stack.use(new SweepClock());
  const options = { repeat: clock.repeat, connectionsMax: 100 };
  const replica = stack.use(new FakeReplica(configOf({ ports: { r1: 0 } }), "r1", options));
  const open = async (): Promise<RawClient> => stack.use(await RawClient.open(replica.transport.port));
  const clients = await Promise.all(Array.from({ length: CLIENTS }, open));
  for (const client of clients) assert(await isServed(client));
  const victim = await open();
  await replica.until(() => replica.logged.some((line) => line.startsWith("accept failed")));
  return { replica, clock, clients, victim, open };
}

const MISHAPS: Readonly<Record<string, Mishap>> = {
  "A reset before the accept": failingAccept(new Deno.errors.NotConnected("not connected (os error 107)")),
  "An unknown error of accept": failingAccept(new Error("Protocol error (os error 71)")),
  "An error of setsockopt": (socket) => {
    socket.setKeepAlive = () => {
      throw new TypeError("Invalid argument (os error 22)");
    };
  },
};

for (const [name, mishap] of Object.entries(MISHAPS)) {
  Deno.test(`${name} ends only that connection`, async () => {
    await using stack = new AsyncDisposableStack();
    const { replica, clients, victim, open } = await replicaAfter(mishap, stack);
    assertEquals(replica.warnings.list(), []);
    assertEquals(await victim.line(), undefined);
    for (const client of [...clients, await open()]) assert(await isServed(client));
  });
}

Deno.test("After a shortage the limit on connections follows the free descriptors, and not the time", async () => {
  await using stack = new AsyncDisposableStack();
  const { replica, clock, open } = await replicaAfter(failingAccept(SHORTAGE), stack);
  const limitWith = (freeCount: number): number => {
    using _system = imitate(Deno.build.os, {
      openSync: () => {
        if (freeCount-- <= 0) throw SHORTAGE;
        return { close(): void {} };
      },
    });
    clock.advance(3000);
    const warning = replica.warnings.list().find(({ name }) => name === "open_files");
    return warning === undefined ? Infinity : Number(/only (\d+)/.exec(warning.text)![1]);
  };
  assertEquals([0, 1, 5, 1, 5].map(limitWith), [7, 7, 7, 7, 7]);
  const raised = limitWith(50);
  assert(raised > 30 && raised < 50, `50 free descriptors gave a limit of ${raised}`);
  assertEquals(limitWith(1000), Infinity);
  for (let i = 0; i < CLIENTS; i++) assert(await isServed(await open()));
});
