/**
 * Extracts each `@example` from the doc comments of the library. `examples_test.ts` runs them, and
 * `tests/smoke/example_types_test.ts` checks their types.
 * @module
 */
import { assertEquals } from "@std/assert";
import { join, toFileUrl } from "@std/path";
import { ROOT } from "../../../scripts/repository.ts";
import { KvClient } from "../../../src/client/library/kv_client.ts";

export interface Example {
  /** The function or method that the comment describes, as the reference names it: `connect`, or `kv.get`. */
  readonly name: string;
  readonly code: string;
}

const LIBRARY = join(ROOT, "src/client/library");

const PREFIXES: Readonly<Record<string, string>> = {
  "kv_client.ts": "kv.",
  "lease.ts": "lease.",
  "queue.ts": "queue.",
  "registration.ts": "registration.",
};

/** The methods of the client, such as `kv.get`. */
export const METHODS = Object.getOwnPropertyNames(KvClient.prototype)
  .filter((name) => name !== "constructor")
  .map((name) => `kv.${name}`);

/** A tag, its block, the end of the comment, and the name in the next line. */
const EXAMPLE =
  /@example\n *\* ```ts\n([^]*?) *\* ```\n *\*\/\n *(?:export |async |function |get |\*)*(\w+)/g;

function examplesIn(file: string): Example[] {
  const source = Deno.readTextFileSync(join(LIBRARY, file)).replaceAll("\r\n", "\n");
  const examples = Array.from(source.matchAll(EXAMPLE), ([, block, name]) => ({
    name: (PREFIXES[file] ?? "") + name!,
    code: block!.replaceAll(/^ *\* ?/gm, ""),
  }));
  const tagCount = source.split(" @example").length - 1;
  assertEquals(examples.length, tagCount, `${file}: an example must be one ts block that ends its comment`);
  return examples;
}

export const EXAMPLES = [...Deno.readDirSync(LIBRARY)]
  .filter(({ name }) => name.endsWith(".ts"))
  .flatMap(({ name }) => examplesIn(name));

/** A module whose default export runs the code. The inner block lets the code declare a `kv` of its own. */
export function moduleOf(code: string): string {
  return `import { connect, type KvClient } from "${toFileUrl(join(LIBRARY, "exports.ts"))}";
    export default async function (kv: KvClient, console: Pick<Console, "log">) {{\n${code}}}`;
}
