/** Gives the code under test the answers of another operating system. @module */

/** Replaces the name of the system and some members of `Deno`, until the result is disposed of. */
export function imitate(
  os: typeof Deno.build.os,
  members: { readonly [name in keyof typeof Deno]?: unknown } = {},
): Disposable {
  const stack = new DisposableStack();
  for (const [name, value] of Object.entries({ ...members, build: { ...Deno.build, os } })) {
    const real = Object.getOwnPropertyDescriptor(Deno, name)!;
    Object.defineProperty(Deno, name, { value });
    stack.defer(() => Object.defineProperty(Deno, name, real));
  }
  return stack;
}

/** A stand-in for `Deno.Command`: every program prints the result of `print`, and `spawn` returns `child`. */
export function commandThat(print: (options: Deno.CommandOptions) => string, child?: object): unknown {
  return function (_program: string, options: Deno.CommandOptions): object {
    return { outputSync: () => ({ stdout: new TextEncoder().encode(print(options)) }), spawn: () => child };
  };
}
