/** Which failed lines end a paste, and what a script does after them. @module */
import { assert, assertEquals, assertFalse } from "@std/assert";
import { fail, ok } from "../../../src/base/failure.ts";
import { runScript } from "../../../src/cli/console/script.ts";
import { Session } from "../../../src/cli/console/session.ts";
import { SessionState } from "../../../src/cli/console/session_state.ts";
import { Interrupt } from "../../../src/cli/text/interrupt.ts";
import { Output } from "../../../src/cli/text/output.ts";
import type { Caller } from "../../../src/client/caller.ts";
import type { ErrorCode } from "../../../src/protocol/error_codes.ts";
import type { Request } from "../../../src/protocol/request.ts";

interface RecordedSession {
  readonly session: Session;
  readonly output: Output;
  /** The operations that were sent to the coordinator. */
  readonly requests: readonly string[];
}

/** A session whose requests all fail with `code`. */
function failingSession(code: ErrorCode = "unavailable"): RecordedSession {
  const requests: string[] = [];
  const ask = () => Promise.resolve({ result: fail({ code, message: "refused" }), replica: "r1" });
  const caller = {
    resolveCoordinator: () => "r1",
    turnTo: () => {},
    members: () => Promise.resolve(ok([{ id: "r1" }, { id: "r2" }])),
    ask,
    request: ({ op }: Request) => {
      requests.push(op);
      return ask();
    },
  } as unknown as Caller;
  const keyspaces = new Map([["main", { mode: "eventual", defaultLevel: "QUORUM" }]] as const);
  const state = new SessionState({ replicas: ["r1", "r2"], keyspaces, defaultKeyspace: "main" }, "r1");
  const output = new Output({ isJson: false });
  output.silence();
  const session = new Session({ caller, state, failsOver: false, history: () => [] });
  return { session, output, requests };
}

async function endsPaste(line: string, code?: ErrorCode): Promise<boolean> {
  const { session, output } = failingSession(code);
  return (await session.run(line, output, new Interrupt())).endangersLaterLines;
}

Deno.test("a paste ends at any line that is not understood, whatever it resembles", async () => {
  const unknown = ["usee x", "gte a", "ssh host", "BEGIN;", "if a absent", "quartet client --keyspace items"];
  const malformed = [
    "put a",
    "get a --levl one",
    "keyspace items",
    "--keyspace items",
    "txn",
    "put a 'b\nc't",
  ];
  for (const line of [...unknown, ...malformed]) assert(await endsPaste(line), line);
});

Deno.test("a paste ends at a session verb that fails, also if the line was understood", async () => {
  for (
    const line of ["use a b", "level al", "trace of", "coordinator r9", "coordinator r2"]
  ) {
    assert(await endsPaste(line), line);
  }
});

Deno.test("a paste goes on after a line that succeeds, or whose request fails", async () => {
  for (const line of ["", "# use x", "use main", "level one", "trace on"]) {
    assertFalse(await endsPaste(line), line);
  }
  for (const code of ["unavailable", "timeout", "key_out_of_range"] as const) {
    assertFalse(await endsPaste("put use x", code), code);
  }
});

/** The requests that a script sends with --keep-going, if it has this line and then a delete. */
async function requestsAfter(line: string): Promise<readonly string[]> {
  const { session, output, requests } = failingSession("too_large");
  const lines = ReadableStream.from([...line.split("\n"), "delete a"]);
  assertEquals(await runScript(lines, session, output, { keepsGoing: true }), 2, line);
  return requests;
}

Deno.test("--keep-going stops at a failed line on which the next lines may depend", async () => {
  const settings = ["use a b", "usee main", "keyspace items", "--keyspace items", "level al"];
  for (const line of [...settings, "txn", "transaction --bad", "BEGIN;", "put a 'b", "put a 'b\nc't"]) {
    assertEquals(await requestsAfter(line), [], line);
  }
});

Deno.test("--keep-going goes on after a failed line that stands alone", async () => {
  for (const line of ["put a", "SET a two words", 'put a {"b":1}', "get a --levl one"]) {
    assertEquals(await requestsAfter(line), ["delete"], line);
  }
  assertEquals(await requestsAfter("put a b"), ["put", "delete"]);
});
