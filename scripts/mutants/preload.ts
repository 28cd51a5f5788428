/** Loaded before a test file: selects its tests, and records what each of them costs and reaches. @module */
import { cpuUsage } from "node:process";

/** What one test did. */
export interface TestRecord {
  /** The position of the test in its file. */
  readonly index: number;
  readonly name: string;
  readonly cpuMs: number;
  readonly hasPassed: boolean;
  /** The names of the mutants whose expressions were evaluated, by the test or while its file was loaded. */
  readonly reached: readonly string[];
}

type Body = Deno.TestDefinition["fn"];

const { output, only }: { output: string; only?: number[] } = JSON.parse(Deno.env.get("QUARTET_MUTANTS")!);
const reachedMutants = new Set<string>();
const register = Deno.test;
let reachedAtLoad: string[] | undefined;
let testCount = 0;

function recording(index: number, body: Body): Body {
  return async (context) => {
    reachedAtLoad ??= [...reachedMutants];
    reachedMutants.clear();
    const before = cpuUsage();
    let hasPassed = false;
    try {
      await body(context);
      hasPassed = true;
    } finally {
      const { user, system } = cpuUsage(before);
      const reached = [...reachedAtLoad, ...reachedMutants];
      const record: TestRecord = {
        index,
        name: context.name,
        cpuMs: (user + system) / 1000,
        hasPassed,
        reached,
      };
      Deno.writeTextFileSync(output, `${JSON.stringify(record)}\n`, { append: true });
    }
  };
}

function test(...args: (string | Body | Partial<Deno.TestDefinition>)[]): void {
  const index = testCount++;
  if (only?.includes(index) === false) return;
  const parts = args.map((arg) =>
    typeof arg === "string" ? { name: arg } : typeof arg === "function" ? { fn: arg } : arg
  );
  const definition: Deno.TestDefinition = Object.assign({}, ...parts);
  register({ ...definition, fn: recording(index, definition.fn) });
}

Object.assign(globalThis, { reachedMutants });
Object.assign(Deno, { test: Object.assign(test, register) });
