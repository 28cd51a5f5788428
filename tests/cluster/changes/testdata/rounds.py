"""Fills, reads and deletes a range in each keyspace until its input ends, and prints a line for each round.

The arguments are the URLs of the replicas.
"""
import select
import sys

from quartet import Client, OutcomeUnknown

KEYS = [f"python/{number}" for number in range(20)]

with Client(sys.argv[1:], "ledger", timeout=60) as ledger, Client(sys.argv[1:], "items", timeout=60) as items:
    count = 0
    while not select.select([sys.stdin], [], [], 0.02)[0]:
        count += 1
        for kv in (ledger, items):
            kv.batch({"op": "put", "key": key, "value": str(count)} for key in KEYS)
            found = kv.batch({"op": "get", "key": key} for key in KEYS)
            assert [each.get("value") for each in found] == [str(count)] * len(KEYS), found
            assert kv.count("python/") == len(KEYS)
            try:
                assert kv.delete_prefix("python/") == len(KEYS)
            except OutcomeUnknown:
                # A replica may close the connection as the request arrives. Only a strong delete is then repeated.
                assert kv is items
                kv.delete_prefix("python/")
        assert ledger.increment("python-rounds") == count
        print(count, flush=True)
