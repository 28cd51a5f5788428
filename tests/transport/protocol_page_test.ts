/** Checks every example of the manual's page on the protocol, and of `src/transport/PROTOCOL.md`. @module */
import { assert, assertEquals } from "@std/assert";
import { manualPage } from "../../src/manual/manual.ts";
import { ERRORS } from "../../src/protocol/error_codes.ts";
import { encodeMessage, parseMessageLine } from "../../src/transport/codec/message.ts";
import { decodeReply, encodeReply } from "../../src/transport/codec/reply.ts";
import { parseRequestLine } from "../../src/transport/codec/request.ts";
import { welcomeFor } from "../../src/transport/handshake.ts";
import {
  isHello,
  parseDiallerHello,
  parseServerHello,
  parseWelcome,
  type PeerHello,
} from "../../src/transport/hello.ts";
import { hmacOf } from "../../src/transport/secret_proof.ts";

const peersPage = await Deno.readTextFile(new URL("../../src/transport/PROTOCOL.md", import.meta.url));
const page = manualPage("protocol")! + peersPage;

/** The lines of all fenced blocks with this info string. An indented line continues the one before it. */
function examples(mark: string): string[] {
  const blocks = [...page.matchAll(/^```(.*)\n([^]*?)^```$/gm)].filter(([, found]) => found === mark);
  assert(blocks.length > 0, `no block is marked ${mark}`);
  return blocks.flatMap(([, , text]) => text!.trim().replaceAll("\n  ", "").split("\n"));
}

Deno.test("Every JSON block of the protocol page is checked", () => {
  const marks = [...page.matchAll(/^```(json.*)$/gm)].map(([, mark]) => mark);
  const known = ["json hello", "json request", "json operator", "json answer", "json message"];
  assertEquals(marks.filter((mark) => !known.includes(mark!)), []);
});

Deno.test("The requests of the protocol page are valid, and every op has an example", () => {
  const ops = new Set<string>();
  for (const line of [...examples("json request"), ...examples("json operator")]) {
    const parsed = parseRequestLine(line);
    assert(parsed.ok, line);
    for (const item of parsed.value) {
      assert(item.isRequest, line);
      ops.add(item.request.op);
    }
  }
  assertEquals([...ops].sort(), [
    "compact",
    "config",
    "configure",
    "count",
    "delete",
    "delete_range",
    "fault",
    "get",
    "get_many",
    "increment",
    "inspect",
    "put",
    "put_many",
    "register",
    "repair",
    "scan",
    "status",
    "transfer",
    "txn",
    "watch",
  ]);
});

Deno.test("The replies of the protocol page are exactly those of a replica", () => {
  const kinds = new Set<string>();
  for (const line of examples("json answer")) {
    const reply = decodeReply(JSON.parse(line));
    assert(reply !== undefined, line);
    assertEquals(encodeReply(reply.id, reply.result), line);
    kinds.add(reply.result.ok ? reply.result.value.kind : "failure");
  }
  assertEquals([...kinds].sort(), [
    "answers",
    "changes",
    "compacted",
    "config",
    "failure",
    "faults",
    "held",
    "led",
    "page",
    "registered",
    "repaired",
    "status",
    "transacted",
    "value",
    "values",
    "written",
  ]);
});

Deno.test("The protocol page lists every error code with its HTTP status", () => {
  const rows = [...page.matchAll(/^\| `(\w+)` +\| (\d+) +\|/gm)].map(([, code, status]) =>
    `${code} ${status}`
  );
  assertEquals(rows.sort(), Object.entries(ERRORS).map(([code, { status }]) => `${code} ${status}`).sort());
});

Deno.test("The example messages between replicas are valid, no field is ignored, and every type has one", async () => {
  const types = new Set<string>();
  const text = await Deno.readTextFile(new URL("testdata/messages.ndjson", import.meta.url));
  for (const line of [...examples("json message"), ...text.trim().split("\n")]) {
    const parsed = parseMessageLine(line);
    // A forwarded reply contains a reply to a client, in that format, and a write has a short form.
    const [only] = parsed?.messages ?? [];
    if (only?.type === "forwarded" || only?.type === "write") {
      assertEquals(`[${encodeMessage(only)}]`, line);
      types.add(only.type);
      continue;
    }
    assertEquals<unknown>([parsed?.messages, parsed?.skippedCount], [JSON.parse(line), 0]);
    for (const { type } of parsed!.messages) types.add(type);
  }
  const all = [
    "answer",
    "answer_many",
    "beat",
    "beat_ack",
    "compare",
    "compared",
    "fill",
    "filled",
    "forward",
    "forwarded",
    "give",
    "given",
    "group",
    "heartbeat",
    "heartbeat_ack",
    "list",
    "listed",
    "passed",
    "read",
    "read_many",
    "refused",
    "scan",
    "scanned",
    "write",
    "written",
  ];
  assertEquals([...types].sort(), all);
});

Deno.test("The hellos of the protocol page are valid, and their proofs hold", () => {
  const secret = /the secret `([^`]+)`/.exec(page)![1]!;
  const hmac = hmacOf(secret);
  const [serverLine, clientLine, clientWelcome, peerLine, peerWelcome] = examples("json hello").map((line) =>
    JSON.parse(line)
  );
  const server = parseServerHello(serverLine);
  assert(server.ok);
  for (const [line, welcomeLine] of [[clientLine, clientWelcome], [peerLine, peerWelcome]]) {
    assert(isHello(line));
    const hello = parseDiallerHello(line);
    assert(hello.ok);
    const digest = (parseDiallerHello(peerLine) as { readonly value: PeerHello }).value.digest;
    const memberIds = new Set(digest.members!.split(","));
    const self = { id: "r1", cluster: "lab", epoch: server.value.epoch, digest, memberIds, hmac };
    const welcome = welcomeFor(self, server.value, hello.value);
    assert(welcome.ok, JSON.stringify(welcome));
    assertEquals(welcome.value, parseWelcome(welcomeLine));
  }
  const [clientText, clientProof, text, proof] = examples("text proof");
  assertEquals(hmac(clientText!), clientProof);
  assertEquals(clientLine.hello.proof, clientProof);
  assertEquals(hmac(text!), proof);
  assertEquals(peerLine.hello.proof, proof);
});
