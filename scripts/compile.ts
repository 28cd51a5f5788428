/**
 * `deno task compile`: builds the binary `dist/quartet`. With `--all` or `--target`, builds binaries for the
 * chosen platforms and writes their checksums.
 * @module
 */
import { dirname, join, resolve } from "@std/path";
import manifest from "../package.json" with { type: "json" };
import { parseArguments, UsageError } from "../src/cli/text/arguments.ts";
import { Bundle, writeScript } from "./compile/binary.ts";
import { CompileError } from "./compile/deno.ts";
import { NOTICES_FILE } from "./compile/notices.ts";
import { binaryName, type Target, targetName, targetOf, TARGETS } from "./compile/target.ts";
import { packPlayground, writePlayground } from "./playground.ts";
import { print, printError } from "./print.ts";
import { ROOT } from "./repository.ts";
import { ignoreMissing } from "../src/cli/local/os_process.ts";

const HELP = `Compiles quartet to one binary, which runs without Deno. Puts playground.html and the licences,
${NOTICES_FILE}, beside it.

  deno task compile                     dist/quartet, for this machine
  deno task compile --output FILE       the same, written to FILE
  deno task compile --script            the same program as one executable file that needs Deno in PATH
  deno task compile --target linux-arm64
  deno task compile --all               one binary for each of: ${TARGETS.map(targetName).join(", ")}

A binary contains Deno's runtime, which Deno downloads once for each system; --script downloads nothing. --all and
--target write dist/quartet-VERSION-SYSTEM and dist/SHA256SUMS. When a download fails, the exit code is 1 and the other
binaries are still made. DENORT_BIN is the path of a runtime for this machine; it is not used for other systems.`;

/** The parsed command line: which binaries to compile, or a request for help. */
export type Order =
  | { readonly kind: "help" }
  | { readonly kind: "here" | "script"; readonly output: string | undefined }
  | { readonly kind: "systems"; readonly targets: readonly Target[] };

/** Parses the command line. Throws `UsageError`. */
export function parseOrder(args: readonly string[]): Order {
  const { words, flags } = parseArguments(args, {
    output: { value: "FILE", help: "the binary" },
    script: { help: "a file that needs Deno" },
    target: { value: "SYSTEM", help: "another system" },
    all: { help: "all systems" },
    help: { help: "show this text", short: "h" },
  });
  if (flags.has("help")) return { kind: "help" };
  if (words.length > 0) {
    throw new UsageError(`deno task compile takes only flags, not "${words[0]}"`);
  }
  if (flags.has("script") && !flags.has("all") && !flags.has("target")) {
    return { kind: "script", output: flags.get("output") };
  }
  if (flags.size > 1) {
    throw new UsageError(`--${[...flags.keys()].join(" and --")} cannot be combined; use only one of them`);
  }
  if (flags.has("all")) return { kind: "systems", targets: TARGETS };
  const name = flags.get("target");
  if (name === undefined) return { kind: "here", output: flags.get("output") };
  const target = targetOf(name);
  if (target === undefined) {
    const known = TARGETS.map(targetName).join(", ");
    throw new UsageError(`--target ${name}: no such system; known: ${known}`);
  }
  return { kind: "systems", targets: [target] };
}

async function compileHere(kind: "here" | "script", binary: string): Promise<number> {
  await Deno.mkdir(dirname(binary), { recursive: true });
  const begin = performance.now();
  const notices = await (kind === "script" ? writeScript : writeBinary)(binary, await packPlayground());
  const output = await checkVersion(binary);
  if (output !== undefined) {
    printError(`${binary} --version should print ${manifest.version}, but printed:\n${output}`);
    return 1;
  }
  await writePlayground(dirname(binary));
  await Deno.writeTextFile(join(dirname(binary), NOTICES_FILE), notices);
  const { digest, bytes } = await digestOf(binary);
  print(`${digest}  ${binary}`);
  const madeIn = `made in ${((performance.now() - begin) / 1000).toFixed(1)} s`;
  print(`quartet ${manifest.version}, ${megabytes(bytes)}, ${madeIn}`);
  return 0;
}

/** Compiles a binary for this machine, and resolves to its notices. */
async function writeBinary(output: string, playground: string): Promise<string> {
  await using bundle = await Bundle.make(playground);
  await bundle.compile(output);
  return bundle.notices;
}

async function compileSystems(targets: readonly Target[]): Promise<number> {
  const directory = join(ROOT, "dist");
  await Deno.mkdir(directory, { recursive: true });
  await using bundle = await Bundle.make(await packPlayground());
  await writePlayground(directory);
  await Deno.writeTextFile(join(directory, NOTICES_FILE), bundle.notices);
  const sums: string[] = [];
  const missing: string[] = [];
  for (const target of targets) {
    const name = binaryName(manifest.version, target);
    const path = join(directory, name);
    try {
      // Why: the binary of an earlier run must not be mistaken for the new one.
      ignoreMissing(() => Deno.removeSync(path));
      await bundle.compileFor(target, path);
      const output = target.triple === Deno.build.target ? await checkVersion(path) : undefined;
      if (output !== undefined) throw new CompileError(`the binary does not print its version: ${output}`);
      const { digest, bytes } = await digestOf(path);
      sums.push(`${digest}  ${name}\n`);
      print(`made     ${name}  ${megabytes(bytes)}`);
    } catch (cause) {
      if (!(cause instanceof CompileError)) throw cause;
      missing.push(targetName(target));
      printError(`missing  ${name}  ${cause.message.trimEnd()}`);
    }
  }
  await Deno.writeTextFile(join(directory, "SHA256SUMS"), sums.join(""));
  print(`${sums.length} of ${targets.length} made; their checksums are in dist/SHA256SUMS`);
  if (missing.length === 0) return 0;
  printError(`not made: ${missing.join(", ")}; the lines that begin with "missing" show the reasons`);
  return 1;
}

/** Runs the binary. Resolves to undefined if the output has the version in package.json, else to the output. */
async function checkVersion(binary: string): Promise<string | undefined> {
  // A script needs a Deno, and with npx there may be none in PATH.
  const PATH = [dirname(Deno.execPath()), Deno.env.get("PATH")].join(Deno.build.os === "windows" ? ";" : ":");
  const { stdout, stderr } = await new Deno.Command(binary, { args: ["--version"], env: { PATH } }).output();
  const decoder = new TextDecoder();
  const output = decoder.decode(stdout) + decoder.decode(stderr);
  return output.includes(manifest.version) ? undefined : output;
}

async function digestOf(path: string): Promise<{ digest: string; bytes: number }> {
  const content = await Deno.readFile(path);
  const digest = new Uint8Array(await crypto.subtle.digest("SHA-256", content)).toHex();
  return { digest, bytes: content.length };
}

function megabytes(bytes: number): string {
  return `${Math.round(bytes / 1e6)} MB`;
}

async function run(order: Order): Promise<number> {
  switch (order.kind) {
    case "help":
      print(HELP);
      return 0;
    case "systems":
      return await compileSystems(order.targets);
    case "here":
    case "script": {
      if (order.kind === "script" && Deno.build.os === "windows") {
        throw new UsageError("--script makes a file that Windows cannot run; use deno install or a binary");
      }
      const plain = join(ROOT, "dist", Deno.build.os === "windows" ? "quartet.exe" : "quartet");
      return await compileHere(order.kind, resolve(order.output ?? plain));
    }
  }
}

if (import.meta.main) {
  try {
    Deno.exitCode = await run(parseOrder(Deno.args));
  } catch (error) {
    if (!(error instanceof UsageError || error instanceof CompileError)) throw error;
    printError(error instanceof CompileError ? `not compiled: ${error.message.trimEnd()}` : error.message);
    Deno.exitCode = error instanceof CompileError ? 1 : 2;
  }
}
