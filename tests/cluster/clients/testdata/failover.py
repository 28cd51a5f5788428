"""Counts, watches and takes a lock until its input ends. Prints its progress for each line of input.

The arguments are a name, the file in which the holders of the lock take notes, and the URLs of the replicas.
"""
import json
import os
import sys
import threading
import time
import traceback

from quartet import Client

name, notes, *urls = sys.argv[1:]
kv = Client(urls, "ledger", token=os.environ["SHOP_TOKEN"], ca_file=os.environ["QUARTET_AUTHORITY"])
ending = threading.Event()
sums = [[] for _ in range(4)]
watched, holds = [], []


def count(own):
    while not ending.wait(0.005):
        own.append(kv.increment("counter"))


def follow(changes):
    for change in changes:
        assert int(change.value) == len(watched) + 1, f"change {change.value} follows {len(watched)}"
        watched.append(change)


def fail_on_reset():
    raise AssertionError("the watch has started over")


def contend():
    while not ending.is_set():
        with kv.lock("shared", ttl=6) as lock, open(notes, "a", buffering=1) as file:
            print("enter", lock.fencing, file=file)
            time.sleep(0.02)
            print("leave", lock.fencing, file=file)
        holds.append(lock.fencing)


def start(work, *args):
    thread = threading.Thread(target=work, args=args, daemon=True)
    thread.start()
    return thread


def crash(failure):
    traceback.print_exception(failure.exc_type, failure.exc_value, failure.exc_traceback)
    os._exit(1)


threading.excepthook = crash
workers = [start(contend)]
if name == "counting":
    start(follow, kv.watch(key="counter", on_reset=fail_on_reset))
    workers += [start(count, own) for own in sums]
for _ in sys.stdin:
    print(json.dumps({"counts": [len(own) for own in sums], "watched": len(watched), "holds": len(holds)}), flush=True)
ending.set()
for worker in workers:
    worker.join()
if name == "counting":
    total = int(kv.get("counter"))
    assert sorted(sum(sums, [])) == list(range(1, total + 1)), "an increment was lost or has counted twice"
    while len(watched) < total:
        time.sleep(0.01)
