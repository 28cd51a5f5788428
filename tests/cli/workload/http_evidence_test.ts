/** Which failed gets make a run on integer keys inconclusive, if no get has found nothing. @module */
import { assert } from "@std/assert";
import { HttpEvidence } from "../../../src/cli/workload/http_evidence.ts";

/** Each step is a server, an operation, and the error if it failed. Every key has a value at first. */
function isInconclusive(...steps: string[]): boolean {
  const evidence = new HttpEvidence("run", false);
  for (const step of ["s1 put", "s1 get", ...steps]) {
    const [coordinator, op, code] = step.split(" ") as [string, "get" | "put", string?];
    const outcome = code === undefined ? "ok" : code === "ECONNREFUSED" ? "fail" : "info";
    const isAnswered = !code || /^\d/.test(code);
    const exchange = { request: step, answer: code ?? "200", isAnswered, isReached: isAnswered };
    evidence.add({ coordinator, op, key: "7", value: "run.1", outcome }, exchange);
  }
  return evidence.inconclusive !== undefined;
}

Deno.test("H24: a get that fails on a working server may hide a lost key, however it fails", () => {
  for (const code of ["500", "ECONNRESET", "timeout"]) {
    assert(isInconclusive(`s1 get ${code}`, "s1 put"), code);
    const crash = [`s1 put ${code}`, "s1 get ECONNREFUSED", "s1 put"];
    assert(isInconclusive(...crash, `s1 get ${code}`, "s2 put 503", "s1 get"), code);
  }
});

Deno.test("Gets that fail during an outage of their server leave the run conclusive", () => {
  assert(!isInconclusive("s1 get ECONNRESET", "s2 put", "s1 get ECONNREFUSED", "s1 get"));
  assert(!isInconclusive("s1 get 503", "s1 put 503", "s1 get 503", "s1 get"));
  assert(!isInconclusive("s2 get 503", "s1 get"));
});
