/** Gives the code under test the answers of another system. @module */

/** Replaces members of `Deno` until the result is disposed. Modules keep what they have read while loading. */
export function imitate(os: typeof Deno.build.os, members: Partial<typeof Deno> = {}): Disposable {
  const before = Object.getOwnPropertyDescriptors(Deno);
  const changes = Object.entries({ ...members, build: { ...Deno.build, os } });
  for (const [name, value] of changes) Object.defineProperty(Deno, name, { value });
  return {
    [Symbol.dispose](): void {
      for (const [name] of changes) Object.defineProperty(Deno, name, before[name]!);
    },
  };
}
