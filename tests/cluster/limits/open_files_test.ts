/** Tests of a real replica with a low `ulimit -n`. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { quartetCommand } from "../../../src/testing/quartet_command.ts";
import { unless, whyNoProgram } from "../../harness/abilities.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { binaryUnderTest } from "../../harness/processes.ts";
import { freePorts, RawClient } from "../../transport/fake_replica.ts";

const WITHIN_MS = 20_000;

Deno.test({
  ...unless(
    await whyNoProgram("bash"),
    "A replica refuses to start with too few open files, and otherwise serves although too many clients connect",
  ),
}, async () => {
  const directory = await Deno.makeTempDir({ prefix: "quartet-files-" });
  const { wire, http } = freePorts("wire", "http");
  const path = `${directory}/cluster.toml`;
  await Deno.writeTextFile(
    path,
    `cluster = "files"\n[[replica]]\nid = "r1"\naddress = "127.0.0.1:${wire}"\nhttp = "127.0.0.1:${http}"\n` +
      '[keyspace.main]\nkeys = "byte"\n',
  );
  const start = (filesMax: number): Deno.ChildProcess => {
    const [command, args] = quartetCommand(binaryUnderTest(), ["replica", "--config", path, "--id", "r1"]);
    const script = `ulimit -n ${filesMax} && exec "$0" "$@"`;
    return new Deno.Command("bash", {
      args: ["-c", script, command, ...args],
      stdout: "null",
      stderr: "piped",
    }).spawn();
  };
  const { code, stderr } = await start(64).output();
  const words = new TextDecoder().decode(stderr);
  assertEquals([code, words.trim().split("\n").length], [5, 1], words);
  assertStringIncludes(words, "may open 64 files");
  assertStringIncludes(words, "ulimit -n");

  const replica = start(128);
  const said = new Response(replica.stderr).text();
  let isRunning = true;
  replica.status.then(() => isRunning = false);
  const flood: Promise<void>[] = [];
  const warnings = async (): Promise<string[]> => {
    const response = await fetch(`http://127.0.0.1:${http}/v1/status`, { signal: AbortSignal.timeout(1000) });
    return ((await response.json()).warnings ?? []).map(({ name }: { readonly name: string }) => name);
  };
  try {
    await eventually(async () => (await warnings()).length === 0, { what: "it serves", withinMs: WITHIN_MS });
    for (const port of [wire, http]) {
      for (let i = 0; i < 200; i++) {
        flood.push(untilEnded(await Deno.connect({ hostname: "127.0.0.1", port })));
      }
    }
    await eventually(async () => (await warnings()).length >= 0, {
      what: "HTTP answers",
      withinMs: WITHIN_MS,
    });
    await eventually(async () => {
      using client = await RawClient.open(wire);
      await client.line();
      await client.send('{"id":1,"op":"put","key":7,"value":"x"}\n');
      return (await client.line()).ok === true;
    }, { what: "a put is accepted", withinMs: WITHIN_MS });
  } finally {
    const wasRunning = isRunning;
    if (wasRunning) replica.kill("SIGTERM");
    await Promise.all(flood);
    assert(wasRunning, `the replica has ended by itself: ${wasRunning || await said}`);
  }
  const { code: endCode } = await replica.status;
  assert(endCode === 0, await said);
  await said;
  await Deno.remove(directory, { recursive: true });
});

/** Sends nothing, and resolves when the replica closes the connection. */
async function untilEnded(conn: Deno.TcpConn): Promise<void> {
  const buffer = new Uint8Array(1024);
  try {
    while (await conn.read(buffer) !== null);
  } catch {
    // A reset also ends the connection.
  }
  conn.close();
}
