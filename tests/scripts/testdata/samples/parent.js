// The shell is the child, and waits for a grandchild that computes for 0.2 s.
const BUSY = "while (process.cpuUsage().user < 200_000);";

Deno.test("computes in a grandchild", async () => {
  await new Deno.Command("sh", { args: ["-c", '"$0" eval "$1"; true', Deno.execPath(), BUSY] }).output();
});

Deno.test("is left out", () => {});
