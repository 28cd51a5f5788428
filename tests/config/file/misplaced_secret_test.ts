/** A secret, a token or a private key that was given in the wrong place appears in no error. @module */
import { assert, assertRejects } from "@std/assert";
import { accessOf } from "../../../src/cli/cluster/access.ts";
import { Output } from "../../../src/cli/text/output.ts";
import { connect } from "../../../src/client/library/connect.ts";
import { parseConfigText } from "../../../src/config/file/config_file.ts";
import { findSecret } from "../../../src/config/file/secret.ts";

const DIGITS = "5e".repeat(32);
const GENERATED = [`quartet-secret.${DIGITS}`, `quartet-token.shop.${DIGITS}`];

function assertHidden(refusal: unknown): void {
  const text = refusal instanceof Error ? refusal.message : JSON.stringify(refusal);
  assert(!text.includes("5e5e") && !text.includes('"ok":true'), text);
}

Deno.test("A secret that is given as the path of its file is not printed", async () => {
  for (const secretFile of [...GENERATED, "chosen 5e5e secret", `/5e5e/${DIGITS}`, DIGITS.repeat(8)]) {
    assertHidden(await findSecret({ secretFile }, "cluster.toml"));
    assertHidden(await findSecret({ secretFile }, "cluster.toml", { name: "old_secret" }));
  }
});

Deno.test("A secret or a key under the wrong name in the cluster file is not printed", () => {
  const key = `"""-----BEGIN PRIVATE KEY-----\n${DIGITS}\n-----END PRIVATE KEY-----"""`;
  const lines = [
    'secret_file = ["chosen 5e5e secret"]',
    `tls_certificate = "a"\ntls_authority = "b"\ntls_key = ${key}`,
    ...GENERATED.map((text) => `faults = "${text}"`),
  ];
  const rest = '[[replica]]\nid = "r1"\naddress = "127.0.0.1:7411"\n[keyspace.main]\nkeys = "text"\n';
  for (const line of lines) {
    assertHidden(parseConfigText(`cluster = "lab"\n${line}\n${rest}`, "cluster.toml"));
  }
});

Deno.test("A generated secret or a token in the wrong flag or option is not printed", async () => {
  for (const text of GENERATED) {
    for (const flag of ["config", "connect"]) {
      assertHidden(
        await assertRejects(() =>
          accessOf(new Map([[flag, text]]), undefined, new Output({ isJson: false }))
        ),
      );
    }
    for (const option of ["config", "addresses"]) {
      assertHidden(await assertRejects(() => connect({ [option]: text })));
    }
  }
});
