/** Generates the type declarations of the npm package with `deno pack`. @module */
import { dirname, join } from "@std/path";
import { cpSync, existsSync } from "node:fs";
import deno from "../../deno.json" with { type: "json" };
import { runDeno } from "../compile/deno.ts";
import { ROOT } from "../repository.ts";
import { readTarball } from "./tarball.ts";

/** The sources that `deno pack` reads. */
const SOURCES = ["src", "main.ts"];

/** The files of `src/protocol` whose public types follow from shapes. */
const DESCRIBED = ["agreed.ts", "reply.ts", "status.ts"];

/** `deno pack` leaves out this method, without which `await using` is a type error. */
const DISPOSE = "[Symbol.asyncDispose](): Promise<void>;";
const DISPOSABLE = / implements AsyncDisposable \{/g;

/**
 * Writes a declaration file for each source file whose types the package's entry points need. Resolves to an
 * error message, or to undefined on success.
 */
export async function writeDeclarations(directory: string): Promise<string | undefined> {
  const copy = await Deno.makeTempDir({ prefix: "quartet-types-" });
  try {
    for (const source of SOURCES) cpSync(join(ROOT, source), join(copy, source), { recursive: true });
    for (const name of DESCRIBED) await writeOutTypes(name, copy);
    // Messages between replicas follow from shapes too, and only this method would make them public.
    const run = join(copy, "src/sim/sim_run.ts");
    const meter = ["onSent(message: Message)", "onSent(message: { readonly type: string })"] as const;
    await Deno.writeTextFile(run, (await Deno.readTextFile(run)).replace(...meter));
    await Deno.copyFile(join(ROOT, "LICENSE"), join(copy, "LICENSE"));
    await Deno.copyFile(join(ROOT, "deno.lock"), join(copy, "deno.lock"));
    // The copy gets another package name. Why: `deno pack` accepts only names with a scope.
    const config = { ...deno, name: `@quartet/${deno.name}` };
    await Deno.writeTextFile(join(copy, "deno.json"), JSON.stringify(config));
    const args = ["pack", "--quiet", "--allow-dirty", "--no-source-maps", "--output", "package.tgz"];
    const problem = await runDeno(args, copy, Deno.env.toObject());
    if (problem !== undefined) return problem;
    await copyDeclarations(join(copy, "package.tgz"), directory);
    // Look for the library's declarations, because `deno pack` succeeds without them if one public type needs inference.
    if (existsSync(join(directory, deno.exports["."].replace(/\.ts$/, ".d.ts")))) return undefined;
    return "a public type must be inferred; deno lint --rules-include=no-slow-types lists the candidates";
  } finally {
    await Deno.remove(copy, { recursive: true });
  }
}

/** `deno pack` infers no types, so those that follow from shapes are written out. */
async function writeOutTypes(name: string, copy: string): Promise<void> {
  const shapes = await import(`../../src/protocol/${name}`);
  const path = join(copy, "src/protocol", name);
  const text = await Deno.readTextFile(path);
  await Deno.writeTextFile(
    path,
    text.replace(/TypeOf<typeof (\w+)>/g, (_, shape) => typeText(shapes[shape].schema)),
  );
}

/** The TypeScript type of a JSON Schema. */
function typeText(schema: unknown): string {
  const { title, const: constant, enum: values, type, items, properties, additionalProperties, required } =
    Object(schema);
  if (constant !== undefined) return JSON.stringify(constant);
  if (title ?? values) return title ?? values.map((value: unknown) => JSON.stringify(value)).join(" | ");
  if (items) return `readonly (${typeText(items)})[]`;
  if (additionalProperties) return `Readonly<Record<string, ${typeText(additionalProperties)}>>`;
  if (properties === undefined) return type === "integer" ? "number" : type;
  const fields = Object.entries(properties).map(([name, field]) =>
    `readonly ${name}${required.includes(name) ? "" : "?"}: ${typeText(field)};`
  );
  return `{\n${fields.join("\n")}\n}`;
}

async function copyDeclarations(tarball: string, directory: string): Promise<void> {
  for (const [path, content] of readTarball(tarball)) {
    if (!path.endsWith(".d.ts")) continue;
    const target = join(directory, path.slice("package/".length));
    await Deno.mkdir(dirname(target), { recursive: true });
    await Deno.writeTextFile(target, content.toString().replaceAll(DISPOSABLE, `$&\n  ${DISPOSE}`));
  }
}
