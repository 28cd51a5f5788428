/** `cluster/start/accounts_test.ts` tries other accounts, which takes root. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { attempt } from "../../src/base/attempt.ts";
import { Admission } from "../../src/host/admission.ts";
import { SocketDiag } from "../../src/host/socket_diag.ts";
import { SocketOwners } from "../../src/host/socket_owners.ts";
import { hasSocketTable } from "../../src/host/socket_table.ts";
import type { ConnectionEnds } from "../../src/transport/transport_options.ts";
import { unless } from "../harness/abilities.ts";
import { imitate } from "../harness/imitated_system.ts";

const OPEN = { cluster: "shop" };
const WHY_NOT = whyNoOwners();
const WHY_NO_IPV6 = attempt(() => Deno.listen({ hostname: "::1", port: 0 }).close() ?? true)
  ? undefined
  : "it needs IPv6";

function whyNoOwners(): string | undefined {
  using owners = SocketOwners.open();
  return owners === undefined ? "this system cannot tell accounts apart" : undefined;
}

function whyNoNetlink(): string | undefined {
  using diag = WHY_NOT === undefined ? SocketDiag.open() : undefined;
  return diag === undefined ? "it needs netlink" : undefined;
}

/** A connection of this process to itself, with its ends as the listener sees them. */
async function connect(
  listenHost = "127.0.0.1",
  dialHost = listenHost,
): Promise<Disposable & { client: Deno.TcpConn; ends: ConnectionEnds }> {
  using listener = Deno.listen({ hostname: listenHost, port: 0 });
  const client = await Deno.connect({ hostname: dialHost, port: listener.addr.port });
  const accepted = await listener.accept();
  return {
    client,
    ends: { remote: accepted.remoteAddr, local: accepted.localAddr },
    [Symbol.dispose]: () => [client, accepted].forEach((each) => attempt(() => each.close())),
  };
}

const ROUTES = [
  ["127.0.0.1", "127.0.0.1"],
  ["127.0.0.2", "127.0.0.2"],
  ["::1", "::1"],
  ["::ffff:127.0.0.1", "127.0.0.1"],
  ["127.0.0.1", "::ffff:127.0.0.1"],
] as const;

for (const [listenHost, dialHost] of ROUTES) {
  const why = WHY_NOT ?? (`${listenHost}${dialHost}`.includes(":") ? WHY_NO_IPV6 : undefined);
  Deno.test(unless(why, `A listener on ${listenHost} learns who has dialled ${dialHost}`), async () => {
    using owners = SocketOwners.open()!;
    using connection = await connect(listenHost, dialHost);
    assertEquals(owners.ownerOf(connection.ends), Deno.uid());
    using _sandbox = imitate("linux", { dlopen: undefined });
    using byTable = SocketOwners.open();
    if (hasSocketTable()) assertEquals(byTable?.ownerOf(connection.ends), Deno.uid(), "without netlink");
    connection.client.close();
    assertEquals(byTable?.ownerOf(connection.ends), undefined, "closed");
  });
}

Deno.test(
  unless(WHY_NOT, "A half-closed connection is admitted, and a closed one blames nobody"),
  async () => {
    const lines: string[] = [];
    const write = (level: string, text: string, fields?: object): void => {
      lines.push(`${level} ${text} ${JSON.stringify(fields)}`);
    };
    using admission = new Admission(OPEN, { isInsecure: false, log: { write } });
    using connection = await connect();
    await connection.client.closeWrite();
    assertEquals(admission.refusalOf(connection.ends), undefined);
    connection.client.close();
    assertMatch(admission.refusalOf(connection.ends)!.message, /wait for the answer before you close/);
    assertMatch(lines.join("\n"), /^info connection refused .*its sender has closed it[^\n]*$/);
  },
);

Deno.test(unless(WHY_NOT, "A connection that is gone does not pass for a listener on its port"), () => {
  using owners = SocketOwners.open()!;
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const local = { hostname: "127.0.0.1", port: 1 };
  assertEquals(owners.ownerOf({ remote: listener.addr, local }), undefined);
  assertEquals(owners.ownerOf({ remote: { hostname: "", port: 0 }, local }), undefined);
});

Deno.test("With a secret or --insecure, no connection is checked", async () => {
  using connection = await connect();
  connection.client.close();
  const log = { write: (): void => {} };
  using withSecret = new Admission({ ...OPEN, secret: "s".repeat(16) }, { isInsecure: false, log });
  using insecure = new Admission(OPEN, { isInsecure: true, log });
  assertEquals(withSecret.refusalOf(connection.ends), undefined);
  assertEquals(withSecret.note, undefined);
  assertEquals(insecure.refusalOf(connection.ends), undefined);
  assertMatch(insecure.note!, /--insecure admits everybody/);
});

Deno.test(
  unless(whyNoNetlink(), "Under WSL, an open connection without a socket in Linux is admitted"),
  () => {
    const ends = {
      remote: { hostname: "127.0.0.1", port: 0xc000 },
      local: { hostname: "127.0.0.1", port: 0x20db },
    };
    const ours = "0: 0100007F:20DB 0100007F:C000 01 0:0 0:0 0 1000 0 5\n";
    const theirs = "1: 0100007F:C000 0100007F:20DB 01 0:0 0:0 0 61001 0 6\n";
    const isAdmitted = (device: string, table: string, given = ends): boolean => {
      const files: Record<string, string> = { "/proc/net/dev": `${device}: 0`, "/proc/net/tcp": table };
      using _system = imitate("linux", { readTextFileSync: (path: string) => files[path] });
      using admission = new Admission(OPEN, { isInsecure: false, log: { write: () => {} } });
      return admission.refusalOf(given) === undefined;
    };
    assert(isAdmitted("loopback0", ours));
    assert(!isAdmitted("lo", ours), "no WSL");
    assert(!isAdmitted("loopback0", ours + theirs), "another account of Linux");
    assert(!isAdmitted("loopback0", ""), "a connection that was reset");
    const fromNetwork = { ...ends, remote: { hostname: "10.0.0.1", port: 0xc000 } };
    assert(!isAdmitted("loopback0", ours.replace("0100007F:C000", "0100000A:C000"), fromNetwork));
  },
);
