Deno.test("passes", () => {});

Deno.test("it's <wrong> & a > b", () => {
  Deno.stdout.writeSync(new TextEncoder().encode("kept: here\n"));
  throw new Error("outer", { cause: new Error("inner") });
});

Deno.test("has steps", async (test) => {
  await test.step("first", () => {});
  await test.step("second", () => Promise.reject(new Error("in a step")));
});

Deno.test({ name: "needs nc (ignored: there is no nc here)", ignore: Boolean("nc") }, () => {});

Deno.test("leaks", () => void setInterval(() => {}, 1000));
