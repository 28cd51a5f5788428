/** Sends every request of `src/manual/http_reference.md`, in the order of the page. @module */
import { assert, assertMatch } from "@std/assert";
import { join } from "@std/path";
import { ROOT } from "../../scripts/repository.ts";
import { StagedApi } from "./staged_api.ts";

/** The pattern of a response in which `…` is any text. */
function patternOf(expected: string): RegExp {
  const parts = expected.split("…").map((part) => part.replaceAll(/[.*+?^${}()|[\]\\]/g, "\\$&"));
  return new RegExp(`^${parts.join(".*")}$`, "s");
}

Deno.test("Every example of the HTTP reference gets the response that the page shows", async () => {
  const page = await Deno.readTextFile(join(ROOT, "src/manual/http_reference.md"));
  const examples = [...page.matchAll(/^```http\n(.*?)^```$/gms)].flatMap(([, text]) =>
    text!.trim().split("\n")
  );
  assert(examples.length > 30);
  const http = new StagedApi({
    others: { items: { keys: "text" }, ledger: { mode: "strong", keys: "text" } },
  });
  // The strong keyspace elects a leader.
  http.stage.tick(1000);
  let asked: { readonly line: string; body?: unknown } | undefined;
  for (const line of examples) {
    if (/^[A-Z]+ \//.test(line)) asked = { line };
    else if (/^[{[]/.test(line)) asked!.body = JSON.parse(line);
    else {
      const [method = "", target = ""] = asked!.line.split(" ");
      const { status, body } = await http.answer(method, target, { body: asked!.body });
      assertMatch(`${status} ${body}`, patternOf(line), `${asked!.line} is answered ${status} ${body}`);
    }
  }
});
