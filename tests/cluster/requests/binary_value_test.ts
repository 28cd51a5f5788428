/** Tests of binary values on real replicas: the client, HTTP, and both together. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { join } from "@std/path";
import { clusterTest } from "../../harness/processes.ts";

const BYTES = Uint8Array.from({ length: 1000 }, (_, index) => index * 7);

clusterTest(
  "An image that the client stores from a file comes back unchanged, through the client and over HTTP",
  { inProcess: true, replicas: 1, keyspaces: { main: { keys: "text", replication: 1 } }, http: true },
  async (cluster) => {
    const directory = await Deno.makeTempDir({ prefix: "quartet-test-" });
    const [image, copy, text] = ["logo.png", "copy.png", "notes.txt"].map((name) => join(directory, name));
    await Deno.writeFile(image!, BYTES);
    await Deno.writeTextFile(text!, "caf\u00e9\n");
    try {
      const refused = await cluster.client("put", "logo", "--file", image!);
      assertEquals(refused.code, 2);
      assertMatch(refused.stderr, /logo.png is not valid UTF-8; add --binary to store it as bytes/);
      assertEquals((await cluster.client("put", "logo", "one", "--binary", "--file", image!)).code, 0);
      assertEquals((await cluster.client("get", "logo", "--binary", "--output", copy!)).code, 0);
      assertEquals(await Deno.readFile(copy!), BYTES);

      const warned = await cluster.client("get", "logo", "--output", copy!);
      assertMatch(warned.stderr, /^warning: the value looks like base64; --binary writes its bytes\n/);
      assertEquals((await Deno.readTextFile(copy!)).length, 1336);

      const [{ host, httpPort }] = cluster.places as [(typeof cluster.places)[0]];
      const url = `http://${host}:${httpPort}/v1/keyspaces/main/keys/logo`;
      const response = await fetch(`${url}?as=binary`);
      assertEquals(new Uint8Array(await response.arrayBuffer()), BYTES);
      const put = await fetch(`${url}?as=binary`, { method: "PUT", body: BYTES.slice(0, 500) });
      assert(put.ok, await put.text());
      await cluster.client("get", "logo", "--binary", "--output", copy!);
      assertEquals(await Deno.readFile(copy!), BYTES.slice(0, 500));

      assertEquals((await cluster.client("put", "notes", "--file", text!)).code, 0);
      assertEquals((await cluster.client("get", "notes", "--output", copy!)).stdout, "");
      assertEquals(await Deno.readTextFile(copy!), "caf\u00e9\n");
      assertEquals((await cluster.clientWithInput("caf\u00e9", "put", "piped", "-", "--binary")).code, 0);
      assertEquals((await cluster.client("get", "piped")).stdout, "Y2Fmw6k=\n");
      assertEquals((await cluster.client("get", "piped", "--binary")).stdout, "caf\u00e9");
      const cases = [
        [
          ["get", "notes", "--binary"],
          /^malformed_request: the value is not base64; get it without --binary/,
        ],
        [["get", "notes", "--output", directory], /^malformed_request: --output .* cannot be written: /],
        [
          ["put", "notes", "--file", join(directory, "none")],
          /^error: --file .* cannot be read: No such file/,
        ],
        [["put", "notes", "x", "--file", text!], /unknown level "x"; .*; with --file there is no VALUE/],
        [
          ["put", "notes", "x", "--binary"],
          /^error: --binary needs bytes: add --file FILE, or put - as the VALUE/,
        ],
        [["get", "notes", "--binary", "--siblings"], /^error: --siblings lists values as text; leave out/],
      ] as const;
      for (const [words, message] of cases) {
        const { code, stderr } = await cluster.client(...words);
        assertEquals(code, 2, words.join(" "));
        assertMatch(stderr, message);
      }
    } finally {
      await Deno.remove(directory, { recursive: true });
    }
  },
);
