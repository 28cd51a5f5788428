/**
 * The platforms that quartet can be compiled for: their names, and the headers of their executables.
 * @module
 */

/** A platform that quartet can be compiled for. */
export interface Target {
  /** The target triple, as passed to `deno compile --target`. */
  readonly triple: string;
  readonly os: "linux" | "macos" | "windows";
  readonly arch: "x64" | "arm64";
}

/** All platforms that quartet can be compiled for. */
export const TARGETS: readonly Target[] = [
  { triple: "x86_64-unknown-linux-gnu", os: "linux", arch: "x64" },
  { triple: "aarch64-unknown-linux-gnu", os: "linux", arch: "arm64" },
  { triple: "x86_64-apple-darwin", os: "macos", arch: "x64" },
  { triple: "aarch64-apple-darwin", os: "macos", arch: "arm64" },
  { triple: "x86_64-pc-windows-msvc", os: "windows", arch: "x64" },
];

/** The name of the platform in flags and file names, such as `linux-x64`. */
export function targetName({ os, arch }: Target): string {
  return `${os}-${arch}`;
}

/** The target with this `targetName` or `triple`; undefined if there is none. */
export function targetOf(name: string): Target | undefined {
  return TARGETS.find((target) => name === target.triple || name === targetName(target));
}

/** The file name of a binary, such as `quartet-0.1.0-linux-x64`. On Windows, the name ends with `.exe`. */
export function binaryName(version: string, target: Target): string {
  return `quartet-${version}-${targetName(target)}${target.os === "windows" ? ".exe" : ""}`;
}

/** The number of bytes from the beginning of a binary that `systemOf` needs. */
export const HEAD_BYTES = 4096;

/** Detects the platform of a binary from its first bytes. Returns undefined for an unknown format. */
export function systemOf(head: Uint8Array): string | undefined {
  const view = new DataView(head.buffer, head.byteOffset, head.byteLength);
  const word = (at: number): number | undefined =>
    // deno-lint-ignore no-boolean-literal-for-arguments
    at + 4 <= view.byteLength ? view.getUint32(at, true) : undefined;
  const first = word(0);
  if (first === 0x464c457f) return nameOf("linux", (word(18) ?? 0) & 0xffff, { x64: 0x3e, arm64: 0xb7 });
  if (first === 0xfeedfacf) return nameOf("macos", word(4), { x64: 0x01000007, arm64: 0x0100000c });
  if (first === undefined || (first & 0xffff) !== 0x5a4d) return undefined;
  const header = word(0x3c) ?? 0;
  if (word(header) !== 0x4550) return undefined;
  return nameOf("windows", (word(header + 4) ?? 0) & 0xffff, { x64: 0x8664, arm64: 0xaa64 });
}

function nameOf(
  os: Target["os"],
  machine: number | undefined,
  machines: Readonly<Record<Target["arch"], number>>,
): string | undefined {
  if (machine === machines.x64) return `${os}-x64`;
  return machine === machines.arm64 ? `${os}-arm64` : undefined;
}
