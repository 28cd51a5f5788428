for (const name of []) Deno.test(name, () => {});
