"""Writes and reads batches until its input ends, and prints a line for each round. A watch checks that each write
happens once. The arguments are the URLs of the replicas.
"""
import select
import sys
from itertools import islice

from quartet import Client

KEYS = [f"group/{number}" for number in range(200)]

with Client(sys.argv[1:], "ledger", timeout=60) as kv:
    changes = kv.watch(key=KEYS[-1], on_reset=lambda: sys.exit("the watch has started over"))
    count = 0
    while not select.select([sys.stdin], [], [], 0.01)[0]:
        count += 1
        written = kv.batch({"op": "put", "key": key, "value": str(count)} for key in KEYS)
        assert len({each["version"]["stamp"] for each in written}) == 1, "the puts have not shared an entry"
        # Read through another replica, where only the session makes a get at ONE see the writes.
        with Client(sys.argv[1 + count % 3:] + sys.argv[1:], "ledger", timeout=60) as reader:
            reader.session = kv.session
            assert "ledger:" in reader.session, reader.session
            found = reader.batch(({"op": "get", "key": key} for key in KEYS), level="ONE")
        assert {each.get("value") for each in found} == {str(count)}, found
        [change] = islice(changes, 1)
        assert change.value == str(count), f"change {change.value} in round {count}"
        print(count, flush=True)
