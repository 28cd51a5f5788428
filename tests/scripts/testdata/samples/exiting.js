Deno.test("passes first", () => {});

Deno.test({ name: "exits", sanitizeExit: false, fn: () => Deno.exit(0) });

Deno.test("passes last", () => {});
