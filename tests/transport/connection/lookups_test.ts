/** How a replica dials names. The test plays the system's resolver. @module */
import { assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import dns from "node:dns/promises";
import { MemberClient } from "../../../src/host/member_client.ts";
import { Dials } from "../../../src/transport/connection/dials.ts";
import { configOf } from "../fake_replica.ts";

const PATIENT_MS = 60_000;

/** A peer with a name, whose lookups end when the test says so. */
class NamedPeer implements Disposable {
  readonly lookups: PromiseWithResolvers<{ address: string }[]>[] = [];
  readonly dials = new Dials();
  readonly #listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  readonly #lookup = dns.lookup;
  readonly config = configOf({ ports: { r2: this.#listener.addr.port } });
  readonly member = { ...this.config.members[0]!, host: "localhost" };

  constructor() {
    const lookup = (): Promise<unknown> => {
      this.lookups.push(Promise.withResolvers());
      return this.lookups.at(-1)!.promise;
    };
    Object.assign(dns, { lookup });
  }

  answer(...addresses: string[]): void {
    this.lookups.at(-1)!.resolve(addresses.map((address) => ({ address })));
  }

  async dial(timeoutMs = PATIENT_MS): Promise<void> {
    (await this.dials.connect(this.member, { timeoutMs, obstacle: undefined })).close();
  }

  [Symbol.dispose](): void {
    for (const { reject } of this.lookups) reject(new Error("the test has ended"));
    dns.lookup = this.#lookup;
    this.#listener.close();
  }
}

Deno.test("Dials share a lookup, and keep neither its answer nor its failure", async () => {
  using peer = new NamedPeer();
  const dials = [peer.dial(), peer.dial(), peer.dial()];
  assertEquals(peer.lookups.length, 1);
  peer.answer("127.0.0.1");
  await Promise.all(dials);
  const failed = peer.dial();
  peer.lookups[1]!.reject(new Error("EAI_AGAIN"));
  await assertRejects(() => failed, Error, "failed to lookup address information: EAI_AGAIN");
  const last = peer.dial();
  assertEquals(peer.lookups.length, 3);
  // Nothing listens at the first address.
  peer.answer("::1", "127.0.0.1");
  await last;
});

Deno.test("A slow lookup fails one dial with that reason, and the next waits for it until a stop", async () => {
  using peer = new NamedPeer();
  assertStringIncludes(String(await peer.dial(1).catch(String)), "no answer to the lookup of localhost");
  const next = peer.dial(1).catch(String);
  // Timers run in order, so a timeout of the dial would come first.
  setTimeout(() => peer.dials.abort(), 5);
  assertStringIncludes(String(await next), "AbortError");
  assertEquals(peer.lookups.length, 1);
});

Deno.test("The requests that a replica relays to a member share the lookup too", async () => {
  using peer = new NamedPeer();
  const members = new MemberClient({ ...peer.config, members: [peer.member] });
  for (let i = 0; i < 3; i++) await members.ask("r2", { op: "status" }, 5);
  members.close();
  assertEquals(peer.lookups.length, 1);
});

Deno.test("A replica that may connect only to some names dials by name", {
  permissions: { net: ["localhost"] },
}, async () => {
  using listener = Deno.listen({ hostname: "localhost", port: 0 });
  const member = { ...configOf({ ports: { r2: listener.addr.port } }).members[0]!, host: "localhost" };
  (await new Dials().connect(member, { timeoutMs: PATIENT_MS, obstacle: undefined })).close();
});

Deno.test("A replica does not reach a denied name through its address", async () => {
  using listener = Deno.listen({ hostname: "localhost", port: 0 });
  const { port } = listener.addr;
  const script = `
    import { connectSharingLookup } from "${
      import.meta.resolve("../../../src/transport/connection/lookups.ts")
    }";
    await connectSharingLookup({ host: "localhost", port: ${port} }, new AbortController().signal);`;
  const { stderr } = await new Deno.Command(Deno.execPath(), {
    args: [
      "run",
      "--allow-net",
      `--deny-net=localhost:${port}`,
      `data:text/javascript,${encodeURIComponent(script)}`,
    ],
  }).output();
  assertStringIncludes(new TextDecoder().decode(stderr), `Requires net access to "localhost:${port}"`);
});
