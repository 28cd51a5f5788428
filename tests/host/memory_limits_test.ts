/** Tests of `src/host/memory_limits.ts` and `src/host/memory_gauge.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import { MemoryGauge } from "../../src/host/memory_gauge.ts";
import { memoryLimit, storeMemoryBytes } from "../../src/host/memory_limits.ts";
import { configOf } from "../harness/replica_stage.ts";

const MIB = 2 ** 20;

/** The limit of a process that uses 100 MiB, given these system files. */
function limitMib(files: Readonly<Record<string, string>>): number {
  return memoryLimit(100 * MIB, (path) => files[path]) / MIB;
}

const MACHINE = { "/proc/meminfo": `MemTotal: 9999999 kB\nMemAvailable:  ${1000 * 1024} kB\n` };

const VERSION_2 = {
  ...MACHINE,
  "/proc/self/cgroup": "0::/system.slice/quartet.service\n",
  "/proc/self/mountinfo": "31 22 0:28 / /sys/fs/cgroup rw,relatime shared:4 - cgroup2 cgroup2 rw\n",
};
const SERVICE = "/sys/fs/cgroup/system.slice/quartet.service";

Deno.test("without other limits the limit is the free memory of the machine", () => {
  assertEquals(limitMib(MACHINE), 1100);
  assertEquals(limitMib({ ...VERSION_2, [`${SERVICE}/memory.max`]: "max\n" }), 1100);
});

Deno.test("the smallest limit of the cgroup and its parents applies", () => {
  const own = {
    ...VERSION_2,
    [`${SERVICE}/memory.max`]: `${512 * MIB}\n`,
    [`${SERVICE}/memory.current`]: `${120 * MIB}\n`,
  };
  assertEquals(limitMib(own), 492);
  assertEquals(limitMib({ ...own, [`${SERVICE}/memory.high`]: `${400 * MIB}\n` }), 380);
  const files = `anon 1\ninactive_file ${10 * MIB}\nactive_file ${5 * MIB}\n`;
  assertEquals(
    limitMib({ ...own, [`${SERVICE}/memory.stat`]: files }),
    507,
    "the kernel gives up cached files",
  );
  const slice = "/sys/fs/cgroup/system.slice";
  const shared = { [`${slice}/memory.max`]: `${800 * MIB}\n`, [`${slice}/memory.current`]: `${700 * MIB}\n` };
  assertEquals(limitMib({ ...own, ...shared }), 200, "others in the group above use 600 MiB");
});

Deno.test("limits of cgroups version 1 apply too, also in a container that sees only its own cgroup", () => {
  const mount = (root: string): string =>
    `35 31 0:32 ${root} /sys/fs/cgroup/memory rw,relatime - cgroup cgroup rw,memory\n`;
  const group = { ...MACHINE, "/proc/self/cgroup": "5:cpu:/\n4:memory:/docker/abc\n0::/\n" };
  const limits = (directory: string): Record<string, string> => ({
    [`${directory}/memory.limit_in_bytes`]: String(300 * MIB),
    [`${directory}/memory.usage_in_bytes`]: String(150 * MIB),
    [`${directory}/memory.stat`]: `inactive_file 7\ntotal_inactive_file ${50 * MIB}\n`,
  });
  const outside = {
    ...group,
    "/proc/self/mountinfo": mount("/"),
    ...limits("/sys/fs/cgroup/memory/docker/abc"),
  };
  assertEquals(limitMib(outside), 300);
  const inside = {
    ...group,
    "/proc/self/mountinfo": mount("/docker/abc"),
    ...limits("/sys/fs/cgroup/memory"),
  };
  assertEquals(limitMib(inside), 300);
  const none = {
    ...outside,
    "/sys/fs/cgroup/memory/docker/abc/memory.limit_in_bytes": "9223372036854771712",
  };
  assertEquals(limitMib(none), 1100);
});

Deno.test("ulimit applies to used memory, without reserved address space", () => {
  const limits = "Max data size             unlimited            unlimited            bytes\n" +
    `Max address space         ${18_000 * MIB}          unlimited            bytes\n`;
  const status = `VmSize:\t${17_600 * 1024} kB\nVmData:\t${500 * 1024} kB\n`;
  assertEquals(limitMib({ ...MACHINE, "/proc/self/limits": limits, "/proc/self/status": status }), 500);
});

Deno.test("by default the store takes at most an eighth of the memory limit", () => {
  const storeMib = (settings: Record<string, number>, machineMib: number): number =>
    storeMemoryBytes(configOf({ settings }), machineMib * MIB) / MIB;
  assertEquals([Infinity, 768, 256, 64].map((machineMib) => storeMib({}, machineMib)), [96, 96, 32, 16]);
  assertEquals(storeMib({ memory_bytes_max: 256 * MIB }, 4096), 32);
  assertEquals(storeMib({ store_memory_bytes: 96 * MIB }, 256), 96);
});

Deno.test("the gauge reports the memory use and the closest limit", () => {
  const { kind, usedBytes, limitBytes } = new MemoryGauge(400 * MIB).look(0);
  assertEquals([kind, limitBytes], ["memory", 400 * MIB]);
  assert(usedBytes > 30 * MIB && usedBytes <= Deno.memoryUsage().rss + MIB, `${usedBytes} bytes`);
});

Deno.test("with a low limit garbage is collected as soon as the heap has grown", () => {
  let count = 0;
  const gauge = new MemoryGauge(400 * MIB, () => count++);
  const { heapUsed, external } = Deno.memoryUsage();
  gauge.tick();
  // This is enough even if V8 now frees all that earlier tests have left.
  const grown = new Uint8Array(2 * (heapUsed + external) + 64 * MIB);
  gauge.tick();
  gauge.tick();
  assertEquals([count, grown[0]], [1, 0]);
});
