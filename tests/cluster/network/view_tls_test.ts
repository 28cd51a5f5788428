/** TLS in a cluster without a cluster file. @module */
import { assertEquals } from "@std/assert";
import { eventually } from "../../../src/testing/eventually.ts";
import { generateSecret } from "../../../src/transport/secret_proof.ts";
import { authorityCertificate } from "../../../src/transport/tls/issue.ts";
import { ask, Members, pickView, WITHIN_MS } from "../../harness/view_members.ts";

Deno.test("Members with QUARTET_TLS=required join and leave over TLS, and never send the secret without it", async () => {
  await using members = new Members();
  const secret = generateSecret();
  const [first = "", second = "", plain = ""] = pickView(3);
  for (const own of [first, second]) {
    members.start({
      IPPORT: own,
      QUARTET_SECRET: secret,
      QUARTET_TLS: own === first ? "required" : "preferred",
    });
    await eventually(async () => (await ask(own, "GET", "/readyz")).status === 200, {
      withinMs: WITHIN_MS,
      what: `${own} is ready`,
    });
  }
  using client = Deno.createHttpClient({ caCerts: [await authorityCertificate(secret)] });
  const statusOf = async (method: string, url: string, body?: object): Promise<number> => {
    const headers = { "Authorization": `Bearer ${secret}`, "Content-Type": "application/json" };
    const response = await fetch(url, { client, method, headers, body: JSON.stringify(body) });
    await response.text();
    return response.status;
  };
  assertEquals(await statusOf("GET", `http://${first}/v1/status`), 403);
  assertEquals(await statusOf("POST", `https://${first}/peers`, { peer_url: `https://${second}` }), 200);

  const seen: (string | null)[] = [];
  const [hostname, port] = plain.split(":");
  await using _server = Deno.serve({ hostname, port: Number(port), onListen: () => {} }, (request) => {
    seen.push(request.headers.get("Authorization"));
    return Response.json({});
  });
  assertEquals(await statusOf("POST", `https://${first}/peers`, { peer_url: `http://${plain}` }), 503);
  assertEquals(seen, []);

  const removal = `https://${first}/kv-store/update_view?type=remove`;
  assertEquals(await statusOf("PUT", removal, { ip_port: second }), 200);
  assertEquals(await statusOf("GET", `http://${second}/v1/status`), 403, "it keeps the cluster's setting");
});
