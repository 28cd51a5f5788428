/** Describes the machine that runs the benchmark, including the latency of a small durable write. @module */
import { cpus } from "node:os";
import { QUARTET_VERSION } from "../../src/base/quartet_version.ts";
import { commitName } from "../repository.ts";
import { PAGES, RESULTS_DIRECTORY } from "./paths.ts";
import { spreadOf } from "./rounds.ts";

/** The machine and the code under test. */
export interface Machine {
  readonly kernel: string;
  readonly deno: string;
  readonly peer?: string;
  /** The version of quartet. Results from before 0.14.0 lack it. */
  readonly release?: string;
  /** The commit, as formatted by `commitName`. The files that `--save` writes do not count as changes. */
  readonly commit: string;
  readonly cpu: string;
  readonly cpuCount: number;
  readonly fdatasyncUs: number;
  /** The load average before the measurement. A high value means that other programs used the machine. */
  readonly loadAverage: number;
  /** The share of all CPU time that the host stole during the measurement. Absent if it was not measured. */
  readonly stolenShare?: number;
}

const WRITE_BYTES = 512;
const SYNC_COUNT = 300;

/** Describes this machine, and measures the disk that contains temporary files. */
export async function describeMachine(peer?: string): Promise<Machine> {
  return {
    kernel: `${Deno.build.os} ${Deno.osRelease()} ${Deno.build.arch}`,
    deno: Deno.version.deno,
    peer,
    release: QUARTET_VERSION,
    commit: commitName([...PAGES, RESULTS_DIRECTORY]),
    cpu: cpus()[0]?.model || Deno.build.arch,
    cpuCount: navigator.hardwareConcurrency,
    fdatasyncUs: await fdatasyncUs(),
    loadAverage: Deno.loadavg()[0]!,
  };
}

/** The median time to overwrite 512 bytes of a file and sync them with fdatasync. */
async function fdatasyncUs(): Promise<number> {
  const path = await Deno.makeTempFile({ prefix: "quartet-fdatasync-" });
  using file = await Deno.open(path, { write: true });
  await Deno.remove(path);
  file.writeSync(new Uint8Array(WRITE_BYTES * SYNC_COUNT));
  await file.sync();
  file.seekSync(0, Deno.SeekMode.Start);
  const bytes = new Uint8Array(WRITE_BYTES).fill(1);
  const durationsMs = Array.from({ length: SYNC_COUNT }, () => {
    const beganMs = performance.now();
    file.writeSync(bytes);
    file.syncDataSync();
    return performance.now() - beganMs;
  });
  return Math.round(spreadOf(durationsMs).median * 1000);
}
