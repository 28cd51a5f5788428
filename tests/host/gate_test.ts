/** Tests of `src/host/gate.ts`. @module */
import { assertEquals } from "@std/assert";
import { ok, type Result } from "../../src/base/failure.ts";
import { Gate } from "../../src/host/gate.ts";
import type { Backend } from "../../src/http/routes/route.ts";
import type { Failure } from "../../src/protocol/failure.ts";
import type { Reply } from "../../src/protocol/reply.ts";
import type { Request } from "../../src/protocol/request.ts";
import type { Bearer } from "../../src/protocol/rights.ts";
import { bearerNamed, exampleRules, STATUS } from "../harness/example_rights.ts";

type Answer = Result<Reply, Failure>;

const ANSWER: Answer = ok({ kind: "status", status: STATUS });
const PUT: Request = { op: "put", keyspace: "carts", key: 1, value: "x" };
const WATCH: Request = { op: "watch", keyspace: "carts" };

/** The error code, or else whether the answer shows a keyspace that no token may see. */
function seen(answer: Result<unknown, Failure>): string {
  return !answer.ok ? answer.failure.code : JSON.stringify(answer).includes("payroll") ? "all" : "own";
}

/** Passes a request. `answer` is set if the request has reached the replica. */
function pass(gate: Gate, bearer: Bearer, request: Request): { answer?: () => void; readonly got: string[] } {
  const passed: ReturnType<typeof pass> = { got: [] };
  gate.pass(
    { bearer, request },
    (done) => passed.answer = () => done(ANSWER),
    (answer) => passed.got.push(seen(answer)),
  );
  return passed;
}

Deno.test("gate: a forged token, or a request beyond the rights, does not reach the replica", () => {
  const gate = new Gate(exampleRules());
  const forged = { name: "writer", hash: bearerNamed("reader").hash };
  assertEquals(pass(gate, forged, PUT), { got: ["unauthorized"] });
  assertEquals(pass(gate, bearerNamed("reader"), PUT), { got: ["forbidden"] });
});

Deno.test("gate: an answer shows what the token may see when the answer comes", () => {
  const rules = exampleRules();
  const gate = new Gate(rules);
  const [reader, monitor, late] = ["reader", "monitor", "monitor"].map((name) =>
    pass(gate, bearerNamed(name), { op: "status" })
  );
  reader!.answer!();
  monitor!.answer!();
  delete rules.agreement.tokens.monitor;
  late!.answer!();
  assertEquals([reader!.got, monitor!.got, late!.got], [["own"], ["all"], ["own"]]);
});

Deno.test("gate: a revocation ends the waiting watches of that token once, also if its name is used again", () => {
  const rules = exampleRules();
  const gate = new Gate(rules);
  const [answered, waiting, other] = ["reader", "reader", "writer"].map((name) =>
    pass(gate, bearerNamed(name), WATCH)
  );
  answered!.answer!();
  const { tokens } = rules.agreement;
  tokens.reader = { ...tokens.reader!, hash: "0".repeat(64) };
  gate.configure();
  gate.configure();
  waiting!.answer!();
  other!.answer!();
  assertEquals([answered!.got, waiting!.got, other!.got], [["own"], ["unauthorized"], ["own"]]);
});

Deno.test("gate: HTTP routes have no way around it", async () => {
  let reached = 0;
  const reach = (): Promise<Answer> => (reached++, Promise.resolve(ANSWER));
  const whole = {
    ask: reach,
    askMember: reach,
    status: () => STATUS,
    view: { describe: reach, add: reach, remove: reach },
  };
  const { ask, askMember, status, view } = new Gate(exampleRules()).backendFor(
    bearerNamed("reader"),
    whole as unknown as Backend,
  );
  const changes = [view!.describe, view!.add, view!.remove] as unknown as (typeof reach)[];
  const refused = await Promise.all([
    ask(PUT),
    askMember("r2", PUT, 1000),
    ...changes.map((change) => change()),
  ]);
  assertEquals([new Set(refused.map(seen)), reached], [new Set(["forbidden"]), 0]);
  const shown = [await ask({ op: "status" }), await askMember("r2", { op: "status" }, 1000), ok(status())];
  assertEquals(shown.map(seen), ["own", "own", "own"]);
});
