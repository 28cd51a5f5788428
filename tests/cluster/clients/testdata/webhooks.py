"""Does what `webhooks.ts` does. The arguments are the URL of the tenants' endpoints, and those of the replicas."""
import logging
import os
import sys
import urllib.request
import uuid

from quartet import Client
from quartet_queue import Queue

QUOTA = 30

logging.disable()
endpoint = sys.argv[1]
kv = Client(sys.argv[2:], "ledger", timeout=60)
hooks = Queue(kv, "hooks")
opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def exists(tenant):
    return [{"key": f"tenant/{tenant}/name", "exists": True}]


def ending(tenant, id, how):
    return [{"op": "increment", "key": f"tenant/{tenant}/open", "by": -1},
            {"op": "increment", "key": f"tenant/{tenant}/{how}/{id}"}]


def deliver(job):
    tenant = job.data["tenant"]
    with opener.open(f"{endpoint}/{tenant}/python/{job.id}", b"") as response:
        job.end_with(if_=exists(tenant), then=ending(tenant, job.id, "delivered"))
        return response


for count in range(24):
    tenant, id = ["up", "down", "deleted"][count % 3], uuid.uuid4().hex
    job = hooks.prepare({"tenant": tenant}, id=id, delay=0.02 * count,
                        give_up_if=exists(tenant), give_up_then=ending(tenant, id, "dropped"))
    kv.txn(if_=[*exists(tenant), {"key": f"tenant/{tenant}/open", "less": QUOTA}, *job.conditions],
           then=[{"op": "increment", "key": f"tenant/{tenant}/open"},
                 {"op": "put", "key": f"tenant/{tenant}/accepted/{id}", "value": "1"}, *job.operations])
os.write(1, b"accepted\n")

hooks.work(deliver, concurrency=4, attempts=3, backoff=0.05, ttl="2s")
