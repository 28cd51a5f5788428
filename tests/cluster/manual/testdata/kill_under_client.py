"""Uses the manual's kv.py while r1 is killed. The arguments are the command that kills r1."""
import socket
import subprocess
import sys
import threading

from kv import Client, Failed, OutcomeUnknown

REPLICAS = [("127.0.0.1", port) for port in (7411, 7412, 7413, 7414)]
killed = threading.Event()
counts = {}


def increment(client, key):
    """Returns whether the increment was acknowledged."""
    try:
        return client.call("increment", keyspace="ledger", key=key)["ok"]
    except OutcomeUnknown:
        return False


def count(key):
    """Increments a counter through r1 until the kill, and five more times after it."""
    client, outcomes = Client(REPLICAS), []
    while not killed.wait(0.01):
        outcomes.append(increment(client, key))
    counts[key] = outcomes + [increment(client, key) for _ in range(5)]


def lose_answer(listener):
    """Relays one write to r1, and kills r1 when it has applied the write. The client gets no answer."""
    with listener.accept()[0] as client, socket.create_connection(REPLICAS[0]) as replica:
        answers = replica.makefile("rb")
        client.sendall(answers.readline())
        replica.sendall(client.makefile("rb").readline())
        answers.readline()
        subprocess.run(sys.argv[1:], stdout=subprocess.DEVNULL, check=True)


idle = Client(REPLICAS)
idle.call("put", key="mine", value="before the kill", level="QUORUM")
session = idle.session
assert session != ""

writers = [threading.Thread(target=count, args=(f"load/{n}",), daemon=True) for n in range(4)]
relay = socket.create_server(("127.0.0.1", 0))
killer = threading.Thread(target=lose_answer, args=(relay,), daemon=True)
for thread in [*writers, killer]:
    thread.start()
unlucky = Client([relay.getsockname(), *REPLICAS])
assert not increment(unlucky, "lost"), "the write was repeated"
killer.join()
killed.set()
for writer in writers:
    writer.join()

# The session continues on another replica.
assert idle.call("get", key="mine", level="ONE")["value"] == "before the kill"
assert idle.session >= session and idle.addresses[0] != REPLICAS[0]
assert unlucky.call("get", keyspace="ledger", key="lost")["value"] == "1"
assert len(counts) == len(writers)
for key, outcomes in counts.items():
    value = int(idle.call("get", keyspace="ledger", key=key)["value"])
    assert outcomes[-1] and sum(outcomes) <= value <= len(outcomes), (key, value, outcomes)

idle.call("put_many", entries=[["x", "1"], ["y", "2"]])
assert idle.call("get_many", keys=["x", "y"])["ok"]
cursor = idle.call("watch", keyspace="ledger", prefix="quiet/")["next"]
assert idle.call("watch", keyspace="ledger", prefix="quiet/", after=cursor, wait_ms=5500)["changes"] == []
assert "value" not in idle.call("get", key="missing")
try:
    idle.call("put", keyspace="missing", key="k", value="v")
    sys.exit("an unknown keyspace was accepted")
except Failed:
    print("no write happened twice")
