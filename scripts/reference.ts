/** Writes `src/manual/reference.md` from the types and doc comments of the package. @module */
import { join } from "@std/path";
import { ERRORS } from "../src/protocol/error_codes.ts";
import { LEVELS } from "../src/protocol/level.ts";
import { ROOT } from "./repository.ts";

/** The fields that we use of a declaration or a member in `deno doc --json`. */
interface Declaration {
  readonly kind?: string;
  readonly location: { readonly filename: string; readonly byteIndex: number };
  readonly jsDoc?: { readonly doc?: string };
  readonly def?: { readonly properties?: Declaration[]; readonly methods?: Declaration[] };
}

interface Module {
  readonly symbols: { name: string; declarations: Declaration[] }[];
}

/** The modules in the order of the page. Without `names`, all exports are shown. */
const SOURCES: readonly { heading?: string; path: string; names?: string[] }[] = [
  { heading: "quartet-kv", path: "src/client/library/exports.ts" },
  { heading: "quartet-kv/testing", path: "src/testing/exports.ts" },
  {
    heading: "Types that are not exported",
    path: "src/protocol/request.ts",
    names: ["WireKey", "Expectation"],
  },
  { path: "src/protocol/reply.ts", names: ["Sibling"] },
  { path: "src/protocol/version_name.ts", names: ["VersionName"] },
  { path: "src/sim/sim_cluster.ts", names: ["AskOptions"] },
];

/** These come first in their section; the others follow in alphabetical order. */
const MAIN = ["connect", "ConnectOptions", "KvClient", "QuartetError", "RealCluster", "SimCluster"];

/** The values of the types that are derived from constants. */
const VALUES: Record<string, readonly string[]> = { ErrorCode: Object.keys(ERRORS), Level: LEVELS };

/** The text of the page, for the present sources. */
export async function referencePage(): Promise<string> {
  const blocks = [
    "# Reference: the methods and types of the library",
    "[Applications](applications.md) has examples. `deno task reference` makes this page from the types.",
  ];
  const rank = (name: string): string => MAIN.includes(name) ? String(MAIN.indexOf(name)) : name;
  for (const { heading, path, names } of SOURCES) {
    if (heading !== undefined) blocks.push(`## ${heading}`);
    const { symbols } = await moduleAt(path);
    for (const { name, declarations } of symbols.sort((a, b) => rank(a.name) < rank(b.name) ? -1 : 1)) {
      if (names?.includes(name) ?? true) blocks.push(`### ${name}`, ...describe(name, declarations[0]!));
    }
  }
  return blocks.filter((block) => block !== "").join("\n\n") + "\n";
}

async function moduleAt(path: string): Promise<Module> {
  const args = ["doc", "--json", path];
  const { success, stdout, stderr } = await new Deno.Command(Deno.execPath(), { args, cwd: ROOT }).output();
  if (!success) throw new Error(new TextDecoder().decode(stderr));
  return Object.values<Module>(JSON.parse(new TextDecoder().decode(stdout)).nodes)[0]!;
}

function describe(name: string, declaration: Declaration): string[] {
  if (VALUES[name]) return [wrap(`One of \`${VALUES[name].join("`, `")}\`.`)];
  const { properties = [], methods = [] } = declaration.def ?? {};
  const members = [...properties, ...methods].map((member) => {
    const doc = member.jsDoc?.doc;
    return wrap(`- \`${signatureOf(member)}\`${doc ? ` – ${doc}` : ""}`).replaceAll("\n", "\n  ");
  });
  const signature = signatureOf(declaration);
  const head = signature === `interface ${name}` ? "" : wrap(`\`${signature}\``);
  return [head, wrap(declaration.jsDoc?.doc ?? ""), members.join("\n")];
}

/** A declaration as the formatted source has it, on one line and without its body. */
function signatureOf({ kind, location }: Declaration): string {
  const bytes = Deno.readFileSync(new URL(location.filename)).subarray(location.byteIndex);
  const source = new TextDecoder().decode(bytes).replaceAll(/\/\*\*[^]*?\*\//g, "");
  const ends = [...source.matchAll(kind === "typeAlias" ? /;$/gm : /(;| \{)$/gm)];
  return ends.map(({ index }) => source.slice(0, index))
    .find((text) => text.split(/[({]/).length === text.split(/[)}]/).length)!
    .replaceAll(/\b(export|readonly|override|async) \*?/g, "")
    .replaceAll(/\s+/g, " ")
    .replaceAll(/(?<=\() |, (?=\))|(?<==) \|/g, "")
    .replaceAll(/: (\w+) = this[.#\w]+/g, "?: $1")
    .replaceAll("NO_OPTIONS", "{}");
}

/** Fills lines that fit 100 columns even when indented. No line begins like a table. */
function wrap(text: string): string {
  return text.replaceAll(/\s+/g, " ").replaceAll(/(.{1,98})( (?!\|)|$)/g, "$1\n").trim();
}

if (import.meta.main) await Deno.writeTextFile(join(ROOT, "src/manual/reference.md"), await referencePage());
