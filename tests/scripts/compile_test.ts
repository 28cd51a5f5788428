/** Tests of `deno task compile`. @module */
import { assert, assertEquals, assertStringIncludes, assertThrows } from "@std/assert";
import { join } from "@std/path";
import deno from "../../deno.json" with { type: "json" };
import { parseOrder } from "../../scripts/compile.ts";
import { keepingUnlessMade } from "../../scripts/compile/binary.ts";
import { type PackageFile, withoutCachePaths } from "../../scripts/compile/bundler.ts";
import { CompileError } from "../../scripts/compile/deno.ts";
import { noticesOf } from "../../scripts/compile/notices.ts";
import {
  binaryName,
  HEAD_BYTES,
  systemOf,
  targetName,
  targetOf,
  TARGETS,
} from "../../scripts/compile/target.ts";
import { UsageError } from "../../src/cli/text/arguments.ts";

Deno.test("compile makes one binary, one for another system, or one for each", () => {
  assertEquals(parseOrder([]), { kind: "here", output: undefined });
  assertEquals(parseOrder(["--output", "q"]), { kind: "here", output: "q" });
  assertEquals(parseOrder(["--script", "--output", "q"]), { kind: "script", output: "q" });
  assertThrows(() => parseOrder(["--script", "--all"]), UsageError, "cannot be combined");
  assertEquals(parseOrder(["--all"]), { kind: "systems", targets: TARGETS });
  const arm = targetOf("linux-arm64")!;
  assertEquals(parseOrder(["--target", "linux-arm64"]), { kind: "systems", targets: [arm] });
  assertEquals(parseOrder(["--target", "aarch64-unknown-linux-gnu"]), { kind: "systems", targets: [arm] });
  assertThrows(
    () => parseOrder(["--target", "amiga"]),
    UsageError,
    "known: linux-x64, linux-arm64, macos-x64",
  );
  assertThrows(() => parseOrder(["--all", "--output", "q"]), UsageError, "cannot be combined");
  assertThrows(() => parseOrder(["quartet"]), UsageError, "takes only flags");
});

Deno.test("a bundle names neither the cache nor the registry, and has no code of unknown origin", () => {
  const id = deno.imports["@peculiar/x509"].slice("npm:".length);
  const folder = id.replace(/\b@/, "/");
  for (
    const cache of ["../../home/a b/.cache/deno/npm/registry.example", "cache/2.8.3/npm/host_8080/api/npm"]
  ) {
    const bundled: PackageFile[] = [];
    const code = `// ${cache}/${folder}/a.js\n  async "${cache}/${folder}/a.js"() {\n`;
    assertEquals(withoutCachePaths(code, bundled), `// npm:${id}/a.js\n  async "npm:${id}/a.js"() {\n`);
    assertEquals(bundled.map(({ id, path }) => [id, path]), [[id, "a.js"]]);
  }
  assertThrows(() => withoutCachePaths("// ../other/a.js\n", []), CompileError, "../other/a.js");
});

Deno.test("a bundled package needs a licence file, or the MIT licence and a copyright line", async () => {
  const directory = await Deno.makeTempDir({ prefix: "quartet-test-" });
  const write = (name: string, text: string): void => Deno.writeTextFileSync(join(directory, name), text);
  const notices = (): string =>
    noticesOf([{ id: "a@1.0.0", directory, path: "a.js" }], { hasRuntime: false });
  try {
    write("package.json", '{"license":"MIT"}');
    for (const source of ["", "// Copyright Ann. BSD license."]) {
      write("a.js", source);
      assertThrows(notices, CompileError, "a@1.0.0 has no licence text");
    }
    write("a.js", "// Copyright Ann. MIT license.");
    assertStringIncludes(notices(), "Copyright Ann. MIT license.\n\nPermission is hereby granted");
    write("package.json", '{"license":"ISC"}');
    assertThrows(notices, CompileError, "a@1.0.0 has no licence text");
    write("license.md", "Terms of Ann");
    write("NOTICE", "Notice of Ann");
    assertStringIncludes(notices(), "Notice of Ann\n\nTerms of Ann");
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
  assertStringIncludes(noticesOf([], { hasRuntime: true }), "the Deno authors");
});

Deno.test("binaries are named after version and system", () => {
  assertEquals(TARGETS.map((target) => binaryName("1.2.3", target)), [
    "quartet-1.2.3-linux-x64",
    "quartet-1.2.3-linux-arm64",
    "quartet-1.2.3-macos-x64",
    "quartet-1.2.3-macos-arm64",
    "quartet-1.2.3-windows-x64.exe",
  ]);
});

Deno.test("if a compilation fails, the old binary is kept, and no other file remains", async () => {
  const directory = await Deno.makeTempDir({ prefix: "quartet-test-" });
  try {
    const path = join(directory, "quartet");
    const cases: [make: () => Promise<string | undefined>, content: string][] = [
      [() => Deno.writeTextFile(path, "first").then(() => undefined), "first"],
      [() => Deno.remove(path).then(() => "no base"), "first"],
      [() => Promise.resolve("it is in the way"), "first"],
      [() => Deno.remove(path).then(() => Deno.writeTextFile(path, "next")).then(() => undefined), "next"],
    ];
    for (const [make, content] of cases) {
      await keepingUnlessMade(path, make);
      assertEquals([...Deno.readDirSync(directory)].map(({ name }) => name), ["quartet"]);
      assertEquals(await Deno.readTextFile(path), content);
    }
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});

Deno.test("the system of a binary is found from its first bytes", async () => {
  const here = TARGETS.find(({ triple }) => triple === Deno.build.target);
  using file = await Deno.open(Deno.execPath());
  const head = new Uint8Array(HEAD_BYTES);
  const length = await file.read(head);
  if (here !== undefined) assertEquals(systemOf(head.subarray(0, length!)), targetName(here));
  assertEquals(systemOf(new TextEncoder().encode("#!/bin/sh\n")), undefined);
  assertEquals(systemOf(new Uint8Array(0)), undefined);
  const mac = new Uint8Array(8);
  mac.set([0xcf, 0xfa, 0xed, 0xfe, 0x0c, 0, 0, 1]);
  assertEquals(systemOf(mac), "macos-arm64");
  const windows = new Uint8Array(0x90);
  windows.set([0x4d, 0x5a]);
  windows[0x3c] = 0x80;
  windows.set([0x50, 0x45, 0, 0, 0x64, 0x86], 0x80);
  assertEquals(systemOf(windows), "windows-x64");
  const linux = new Uint8Array(24);
  linux.set([0x7f, 0x45, 0x4c, 0x46]);
  linux[18] = 0xb7;
  assertEquals(systemOf(linux), "linux-arm64");
  assert(TARGETS.every((target) => targetOf(targetName(target)) === target));
});
