/**
 * Compares puts at ONE over HTTP with puts over the wire protocol. In each round, the built-in load generator
 * alternates with `wrk` and `ab`, if installed, all on persistent connections to the same replica.
 * @module
 */
import { join } from "@std/path";
import { UsageError } from "../../src/cli/text/arguments.ts";
import { hasProgram } from "../../tests/harness/abilities.ts";
import { runCommand } from "../../tests/harness/processes.ts";
import { keyName, KEYSPACE } from "./dialects.ts";
import type { LoadResult } from "./load_command.ts";
import { commandOf } from "./measurement.ts";
import type { BenchOptions } from "./options.ts";
import type { Report } from "./report.ts";
import { ratioOf, spreadOf, spreadText, takeTurns } from "./rounds.ts";
import type { Quartet } from "./stores.ts";

/** The result of one program in one round. */
type Sample = Pick<LoadResult, "perSecond" | "errorCount">;

/** Matches the counts of failed requests and connections in the output of `wrk` and `ab`. */
const FAILURES = /(?:Failed requests:|Non-2xx.* responses:| connect| read| write| timeout) +(\d+)/g;

/** Measures the rate of puts. Throws `UsageError` if neither `wrk` nor `ab` is installed. */
export async function measureHttp(quartet: Quartet, options: BenchOptions): Promise<Report> {
  const { rounds, seconds, keyCount, clientCounts } = options;
  const valueBytes = options.valueSizes[0]!;
  const { cluster: { directory }, places } = quartet;
  const { id, host, httpPort } = places.find((place) => place.id === options.coordinator) ?? places[0]!;
  const path = `/v1/keyspaces/${KEYSPACE}/keys/`;
  const value = "v".repeat(valueBytes);
  // `wrk` puts random keys. `ab` has no scripts and always puts the same key.
  const script = `function request()
  local path = string.format("${path}k%07d?level=ONE", math.random(0, ${keyCount - 1}))
  return wrk.format("PUT", path, { ["Content-Type"] = "text/plain" }, "${value}")
end`;
  await Deno.writeTextFile(join(directory, "put.lua"), script);
  await Deno.writeTextFile(join(directory, "value"), value);
  const argumentsOf = {
    wrk: ["-t", "1", "-d", `${seconds}s`, "-s", join(directory, "put.lua")],
    // `ab` needs `-l` and `-n`. Why: without `-l`, answers whose versions differ in length count as failures.
    // Without `-n`, `ab` ends after 50,000 requests.
    ab: ["-kql", "-t", `${seconds}`, "-n", "50000000", "-u", join(directory, "value"), "-T", "text/plain"],
  };
  const programs: (keyof typeof argumentsOf)[] = [];
  for (const program of ["wrk", "ab"] as const) if (await hasProgram(program)) programs.push(program);
  if (programs.length === 0) {
    throw new UsageError("--http needs wrk or ab; on Debian: apt-get install wrk apache2-utils");
  }
  const put = async (program: "wire" | "wrk" | "ab", clientCount: number): Promise<Sample> => {
    if (program !== "wire") {
      const target = ["-c", `${clientCount}`, `http://${host}:${httpPort}${path}${keyName(0)}?level=ONE`];
      const { stdout, stderr } = await runCommand(program, [...argumentsOf[program], ...target]);
      return readSample(stdout + stderr);
    }
    const run = { op: "put", level: "ONE", clientCount, valueBytes } as const;
    const result = await quartet.load.run(await commandOf(run, quartet, { ...options, coordinator: id }));
    if (result.errorCount === 0) return result;
    throw new Error(`${result.errorCount} puts over the wire protocol failed: ${result.firstError}`);
  };
  const contenders = clientCounts.map((clientCount) =>
    (["wire", ...programs] as const).map((program) => ({
      name: `put-ONE at ${clientCount} clients, ${program}`,
      take: () => put(program, clientCount),
    }))
  );
  const samples = await takeTurns(rounds, contenders, 0);
  const rows = clientCounts.map((clientCount, index) => {
    const [wire, ...http] = samples[index]!;
    const rates = (taken: readonly Sample[]): number[] => taken.map(({ perSecond }) => perSecond);
    return {
      clientCount,
      wire: spreadOf(rates(wire!)),
      programs: http.map((taken, place) => ({
        program: programs[place]!,
        perSecond: spreadOf(rates(taken)),
        ratio: ratioOf(rates(taken), rates(wire!)),
        errorCount: taken.reduce((sum, { errorCount }) => sum + errorCount, 0),
      })),
    };
  });
  const lines = rows.flatMap(({ clientCount, wire, programs }) => [
    `put-ONE at ${clientCount} clients: wire ${spreadText(wire, 0)}/s`,
    ...programs.map(({ program, perSecond, ratio, errorCount }) => {
      const rate = `${spreadText(perSecond, 0)}/s, ${spreadText(ratio, 2)} times the wire rate`;
      return `  HTTP by ${program}: ${rate}, ${errorCount} errors`;
    }),
  ]);
  return { fields: { rows }, lines };
}

/** Parses the output of `wrk` or `ab`. Throws if the output contains no request rate above 0. */
export function readSample(text: string): Sample {
  const perSecond = Number(/^Requests(?:\/sec| per second): +([\d.]+)/m.exec(text)?.[1] ?? 0);
  if (perSecond === 0) throw new Error(`the output contains no rate: ${text.slice(-500)}`);
  const errorCount = text.matchAll(FAILURES).reduce((sum, [, count]) => sum + Number(count), 0);
  return { perSecond, errorCount };
}
