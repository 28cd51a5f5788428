/**
 * A webhook service with a quota for each tenant. It accepts some events, prints a line, and delivers events for ever.
 * The arguments are the URL of the tenants' endpoints, and the addresses of the replicas. `webhooks.py` does the same.
 * @module
 */
import { print } from "../../../../scripts/print.ts";
import { connect, type JobEnding } from "../../../../src/client/library/exports.ts";

const QUOTA = 30;

const [endpoint, ...addresses] = Deno.args;
const kv = await connect({ addresses, timeout_ms: 60_000 });
const hooks = kv.queue<{ tenant: string }>("hooks");

function ending(tenant: string, id: string, how: string): JobEnding {
  return {
    if: [{ key: `tenant/${tenant}/name`, exists: true }],
    then: [
      { op: "increment", key: `tenant/${tenant}/open`, by: -1 },
      { op: "increment", key: `tenant/${tenant}/${how}/${id}`, by: 1 },
    ],
  };
}

for (let count = 0; count < 24; count++) {
  const [tenant, id] = [["up", "down", "deleted"][count % 3]!, crypto.randomUUID()];
  const job = await hooks.prepare(
    { tenant },
    { id, delay: 20 * count, giveUpWith: ending(tenant, id, "dropped") },
  );
  await kv.transaction({
    if: [
      { key: `tenant/${tenant}/name`, exists: true },
      { key: `tenant/${tenant}/open`, less: QUOTA },
      ...job.conditions,
    ],
    then: [
      { op: "increment", key: `tenant/${tenant}/open`, by: 1 },
      { op: "put", key: `tenant/${tenant}/accepted/${id}`, value: "1" },
      ...job.operations,
    ],
  });
}
print("accepted");

await hooks.work(async ({ id, data: { tenant }, signal, endWith }) => {
  const response = await fetch(`${endpoint}/${tenant}/typescript/${id}`, { method: "POST", signal });
  if (!response.ok) throw new Error(await response.text());
  endWith(ending(tenant, id, "delivered"));
  return response;
}, { concurrency: 4, attempts: 3, backoff: 50, ttl: "2s" });
