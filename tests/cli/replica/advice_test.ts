/** A semicolon in a name does not end the cause of a problem. @module */
import { assertEquals } from "@std/assert";
import { fail } from "../../../src/base/failure.ts";
import { causeOf } from "../../../src/base/problem.ts";
import { checkReplica } from "../../../src/cli/replica/check.ts";
import { overloaded } from "../../../src/replica/core/failures.ts";
import { decodeReply, encodeReply } from "../../../src/transport/codec/reply.ts";

Deno.test("--check does not take the end of a file's name for advice", async () => {
  for (const path of ["old; new.toml", "2. try.toml"]) {
    const [finding] = await checkReplica({
      path,
      id: "r1",
      dataDirectory: () => "",
      log: undefined,
      insecureBy: undefined,
      listen: {},
    });
    assertEquals(
      [finding!.text, finding!.mend],
      [`${path}: no such file`, "name the cluster file with --config FILE"],
    );
  }
});

Deno.test("Advice travels in its field, and in the message", () => {
  const sent = JSON.parse(encodeReply(1, fail(overloaded("r1", "9 requests", 8))));
  const cause = "r1 has 9 requests in flight; the limit is 8";
  const causes = [sent, { ...sent, advice: undefined }].map((line) => {
    const { result } = decodeReply(line)!;
    return result.ok || causeOf(result.failure);
  });
  assertEquals(causes, [cause, `${cause}; try again later`]);
});
