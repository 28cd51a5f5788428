Deno.test("rejects", () => new Promise(() => void Promise.reject(new Error("nobody waits"))));

Deno.test("crashes", () => new Promise(() => setTimeout(() => Deno.kill(Deno.pid, "SIGKILL"), 100)));
