"""Does to quartet.py what ordinary programs do, and loses its answers. The argument is the URL of a replica."""
import copy
import http.client
import json
import multiprocessing
import os
import pickle
import resource
import signal
import socket
import sys
import threading
import time
import unittest
import warnings
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import islice
from unittest import mock
from urllib.parse import urlsplit

import quartet
from quartet import Client, LockHeld, LockLost, OutcomeUnknown, QuartetError

URL = sys.argv[1]
COPIERS = {
    "copy": copy.copy,
    "deepcopy": copy.deepcopy,
    "pickle": lambda kv: pickle.loads(pickle.dumps(kv)),
}


class Relay(ThreadingHTTPServer):
    """Passes requests on to the replica, and records them. `plan(path, body)` says what else to do with one."""

    def __init__(self, plan=lambda path, body: None):
        super().__init__(("127.0.0.1", 0), Relayed)
        self.plan, self.requests, self.connections = plan, [], []
        self.url = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def bodies(self, ending):
        return [body for path, body in self.requests if path.endswith(ending)]


class Relayed(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def setup(self):
        super().setup()
        self.server.connections.append(self.connection)

    def relay(self):
        data = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        request = (urlsplit(self.path).path, json.loads(data or "{}"))
        self.server.requests.append(request)
        action = self.server.plan(*request)
        if isinstance(action, tuple):
            return self.answer(*action)
        replica = http.client.HTTPConnection(urlsplit(URL).netloc)
        replica.request(self.command, self.path, data, {"Content-Type": "application/json"})
        response = replica.getresponse()
        if action == "lose the answer":
            self.close_connection = True
        else:
            self.answer(response.status, response.read())
        replica.close()

    do_GET = do_PUT = do_POST = do_DELETE = relay

    def answer(self, status, body):
        self.send_response(status)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


def refusal(status, code):
    return status, json.dumps({"error": {"code": code, "message": "refused", "definite": True}}).encode()


def at(ending, action, times=1):
    """A plan for the first requests whose path has this ending."""
    actions = iter([action] * times)
    return lambda path, _: next(actions, None) if path.endswith(ending) else None


class NamedClient(Client):
    """A subclass with its own arguments and attributes."""

    def __init__(self, name):
        super().__init__(URL, "main")
        self.name = name


def work(kv, key):
    """Runs in a pool. Returns the session that has arrived, and the value that the worker has stored."""
    session = kv.session
    kv.put(key, key)
    return session, kv.get(key)


def idle_connections(kv):
    return {connection for idle in kv._idle.values() for connection in idle}


class Case(unittest.TestCase):
    def setUp(self):
        self.main, self.ledger, self.carts = (Client(URL, name) for name in ("main", "ledger", "carts"))
        self.key = self.id()

    def fails_with(self, code, call, *args, **options):
        with self.assertRaises(QuartetError) as caught:
            call(*args, **options)
        self.assertEqual((type(caught.exception), caught.exception.code), (QuartetError, code))
        return caught.exception

    def write_and_read(self, key):
        for kv in (self.main, self.ledger):
            for value in (f"{key} {n}" for n in range(10)):
                kv.put(key, value)
                self.assertEqual(kv.get(key), value)


class Calls(Case):
    def test_keys_and_values_stay_as_they_are(self):
        for kv in (self.main, self.ledger):
            for key in ("..", "a/b?c=d&e#f", "100%25 + é 𝄞", " "):
                for value in ("", '{"value": "\u2028"}\n'):
                    kv.put(key, value)
                    self.assertEqual(kv.get(key), value)
                kv.delete(key)
                self.assertIsNone(kv.get(key))

    def test_byte_keys(self):
        kv = Client(URL, "ranges")
        kv.put(0, "zero")
        self.assertEqual([(entry.key, entry.value) for entry in kv.scan()], [(0, "zero")])

    def test_wrong_arguments_are_refused(self):
        self.main.put(self.key, "kept")
        for kv in (self.main, self.ledger):
            self.assertRaises(TypeError, kv.put, self.key, {"a": 1})
            self.assertRaises(TypeError, kv.put, self.key, None)
            self.assertRaises(TypeError, kv.delete, None)
            self.assertRaises(TypeError, list, kv.scan(None))
            self.assertRaises(QuartetError, kv.delete, "")
            self.fails_with("malformed_request", kv.put, self.key, "v", ttl=0)
            self.fails_with("too_large", kv.put, self.key, "v" * 2_000_000)
            self.fails_with("too_large", kv.put, self.key, "v" * 20_000_000)
        self.assertEqual(self.main.get(self.key), "kept")
        self.assertRaises(ValueError, Client, "127.0.0.1:8411", "main")
        self.assertRaises(ValueError, Client, "http://lab1:8411", "main", token="quartet-token.shop.00")
        self.fails_with("unknown_keyspace", Client(URL, "missing").put, "k", "v")
        self.fails_with("unknown_keyspace", Client(URL, "missing").watch)

    def test_eventual_keyspace_gives_its_reason(self):
        calls = [
            lambda: self.main.increment("n"),
            lambda: self.main.compare_and_set("n", None, "1"),
            lambda: self.main.lock("n").__enter__(),
        ]
        for call in calls:
            self.assertIn("strong", str(self.fails_with("malformed_request", call)))

    def test_values_expire(self):
        for kv in (self.main, self.ledger):
            changes = kv.watch(key=self.key)
            kv.put(self.key, "brief", ttl=0.5)
            self.assertTrue(any(change.value is None for change in changes))

    def test_compare_and_set(self):
        steps = [(None, "a"), (None, "b"), ("b", "c"), ("a", None), (None, "d")]
        self.assertEqual([self.ledger.compare_and_set(self.key, *step) for step in steps], [True, False, False, True, True])
        failed = self.ledger.txn(if_=[{"key": self.key, "absent": True}], else_=[{"op": "get", "key": self.key}])
        self.assertFalse(failed)
        self.assertEqual(failed.results[0]["value"], "d")

    def test_condition_of_an_entry(self):
        for _ in ("missing", "present"):
            condition = self.ledger.read(self.key).condition
            put = {"op": "put", "key": self.key, "value": "same", "ttl": 60}
            self.assertEqual([self.ledger.txn(if_=[condition], then=[put]).succeeded for _ in range(2)], [True, False])

    def test_scan_reads_all_pages(self):
        keys = [f"{self.key}/{n:02}" for n in range(12)]
        for key in keys:
            self.ledger.put(key, "v" * 50_000)
        self.assertEqual([entry.key for entry in self.ledger.scan(self.key)], keys)

    def test_no_sibling_is_dropped(self):
        self.carts.put(self.key, "milk")
        self.carts.put(self.key, "eggs")
        self.fails_with("conflict", self.carts.get, self.key)
        for entry in (self.carts.read(self.key), *self.carts.scan(self.key), next(self.carts.watch(self.key, after="0"))):
            self.assertEqual(entry.values, ["eggs", "milk"])
        self.carts.delete(self.key)
        self.assertEqual(self.carts.read(self.key).values, [])

    def test_closed_client_ends_its_watch_and_refuses_calls(self):
        with self.ledger as kv:
            changes = kv.watch(self.key)
        self.assertEqual(list(changes), [])
        self.fails_with("closed", kv.get, self.key)

    def test_errors_can_leave_a_process_pool(self):
        error = pickle.loads(pickle.dumps(self.fails_with("unknown_keyspace", Client(URL, "missing").get, "k")))
        self.assertEqual(error.code, "unknown_keyspace")


class Watches(Case):
    def test_resuming_within_a_transaction_skips_nothing(self):
        changes = self.ledger.watch(self.key)
        self.ledger.txn(then=[{"op": "put", "key": self.key + name, "value": name} for name in "ab"])
        self.ledger.put(self.key, "c")
        first, _, last = islice(changes, 3)
        self.assertEqual([each.value for each in islice(self.ledger.watch(self.key, after=first.cursor), 3)], list("abc"))
        self.ledger.delete(self.key)
        self.assertIsNone(next(self.ledger.watch(self.key, after=last.cursor)).value)

    def test_starting_over_is_reported(self):
        self.ledger.put(self.key, "other")
        self.main.put(self.key, "present")
        foreign = next(self.ledger.watch(self.key, after="0")).cursor
        with self.assertWarnsRegex(UserWarning, "starts over"):
            self.assertEqual(next(self.main.watch(self.key, after=foreign)).value, "present")
        resets = []
        with warnings.catch_warnings():
            warnings.simplefilter("error", UserWarning)
            next(self.main.watch(self.key, after="0"))
            next(self.main.watch(self.key, after=foreign, on_reset=lambda: resets.append(True)))
        self.assertEqual(resets, [True])

    def test_watch_stays_with_a_healthy_replica_that_has_ended_its_stream(self):
        def stream(*changes):
            events = [{"changes": [], "next": "1.ab"}, {"changes": changes, "next": "2.ab"}]
            return 200, "".join(f"data: {json.dumps(event)}\n\n" for event in events).encode()

        streams = iter([stream(), stream({"key": "stayed"})])
        relay = Relay(lambda path, _: next(streams) if path.endswith("/watch") else None)
        other = Relay(at("/watch", stream({"key": "moved"})))
        self.assertEqual(next(Client([relay.url, other.url], "main").watch()).key, "stayed")

    def test_watch_without_replicas_fails(self):
        self.fails_with("connection_lost", Client("http://127.0.0.1:1", "ledger", timeout=0.3).watch)


class Failover(Case):
    def test_strong_write_is_repeated_and_counts_once(self):
        relay = Relay(at("/txn", "lose the answer", 2))
        self.assertEqual(Client(relay.url, "ledger").increment(self.key), 1)
        self.assertEqual((len(relay.bodies("/txn")), self.ledger.get(self.key)), (3, "1"))

    def test_eventual_write_is_not_repeated(self):
        for action in ("lose the answer", (502, b"<h1>Bad Gateway</h1>")):
            relay = Relay(at("/keys", action))
            kv = Client([relay.url, URL], "carts")
            self.assertRaises(OutcomeUnknown, kv.put, self.key, "once")
            self.assertEqual(kv.read(self.key).values, ["once"])
            self.assertEqual(len(relay.bodies("/keys")), 1)

    def test_refused_write_and_lost_read_are_repeated(self):
        Client([Relay(at("/keys", refusal(503, "unavailable"))).url, URL], "carts").put(self.key, "v")
        self.assertEqual(Client([Relay(at("/keys", "lose the answer")).url, URL], "carts").get(self.key), "v")

    def test_refusal_after_a_lost_answer_is_no_proof(self):
        actions = iter(["lose the answer", refusal(401, "unauthorized")])
        relay = Relay(lambda path, _: next(actions) if path.endswith("/txn") else None)
        self.assertRaises(OutcomeUnknown, Client(relay.url, "ledger").increment, self.key)

    def test_silent_replica_is_left(self):
        with socket.create_server(("127.0.0.1", 0)) as silent:
            kv = Client([f"http://127.0.0.1:{silent.getsockname()[1]}", URL], "ledger", timeout=4)
            self.assertEqual(kv.increment(self.key), 1)

    def test_threads_and_clients_of_a_process_share_one_name(self):
        relay = Relay()
        with ThreadPoolExecutor(8) as pool:
            sums = list(pool.map(lambda _: Client(relay.url, "ledger").increment(self.key), range(40)))
        self.assertEqual(sorted(sums), list(range(1, 41)))
        self.assertEqual(len({body["client"] for body in relay.bodies("/register")}), 1)

    def test_open_write_holds_back_acked_below(self):
        arrived, go_on = threading.Event(), threading.Event()

        def hold_first(path, body):
            if path.endswith("/txn") and body["once"]["sequence"] == 0:
                arrived.set()
                go_on.wait()

        relay = Relay(hold_first)
        kv = Client(relay.url, "ledger", timeout=60)
        with ThreadPoolExecutor(1) as pool:
            slow = pool.submit(kv.increment, self.key)
            arrived.wait()
            kv.increment(self.key)
            go_on.set()
            self.assertEqual((slow.result(), kv.increment(self.key)), (2, 3))
        self.assertEqual([body["once"]["acked_below"] for body in relay.bodies("/txn")], [0, 0, 2])

    def test_name_is_replaced_when_the_keyspace_may_have_forgotten_it(self):
        relay = Relay(at("/register", (200, b"{}")))
        kv = Client(relay.url, "ledger")
        self.assertRaisesRegex(OutcomeUnknown, "session_expired", kv.increment, self.key)
        self.assertEqual(kv.increment(self.key), 1)
        quartet._Name.of(kv).used -= 61
        self.assertEqual(kv.increment(self.key), 2)
        self.assertEqual(len({body["client"] for body in relay.bodies("/register")}), 3)


class Locks(Case):
    def test_holders_exclude_each_other(self):
        with self.ledger.lock(self.key) as first:
            for wait in (0, 0.2):
                self.assertRaises(LockHeld, self.ledger.lock(self.key, wait=wait).__enter__)
        with self.ledger.lock(self.key, wait=0) as second:
            self.assertGreater(second.fencing, first.fencing)
            self.assertFalse(self.ledger.txn(if_=[first.condition]))
            self.assertTrue(self.ledger.txn(if_=[second.condition]))

    def test_lock_outlives_its_ttl_despite_lost_answers(self):
        relay = Relay(at("/renew", "lose the answer", 3))
        with Client(relay.url, "ledger").lock(self.key, ttl=2) as lock:
            time.sleep(2.5)
            self.assertTrue(self.ledger.txn(if_=[lock.condition]))

    def test_lost_grant_is_waited_out_and_lost_release_is_no_loss(self):
        for ending in ("/acquire", "/release"):
            with Client(Relay(at(ending, "lose the answer")).url, "ledger").lock(self.key, ttl=2) as lock:
                self.assertFalse(lock.lost)

    def test_wait_that_a_replica_has_ended_goes_on(self):
        relay = Relay(at("/acquire", refusal(409, "conflict"), 4))
        with Client(relay.url, "ledger").lock(self.key):
            self.assertEqual([body.get("wait") for body in relay.bodies("/acquire")], [None, "60000ms"] * 2 + [None])

    def test_slow_answers_lose_no_short_lock(self):
        relay = Relay(lambda *_: time.sleep(0.55))
        with Client(relay.url, "ledger").lock(self.key, ttl=3):
            time.sleep(3.5)

    def test_late_grant_that_cannot_be_renewed_fails(self):
        relay = Relay(lambda path, _: refusal(503, "no_leader") if path.endswith("/renew") else time.sleep(0.2))
        self.fails_with("no_leader", Client(relay.url, "ledger").lock(self.key, ttl=0.5).__enter__)

    def test_close_ends_a_wait_and_leaves_a_held_lock_to_its_block(self):
        with ThreadPoolExecutor(1) as pool, self.ledger.lock(self.key, ttl=60):
            waiting = pool.submit(lambda: self.ledger.lock(self.key, ttl=60).__enter__())
            while len(list(self.ledger.scan(f"lock/{self.key}"))) < 2 or not self.ledger._busy:
                time.sleep(0.05)
            self.ledger.close()
            self.fails_with("closed", waiting.result, 20)
        with Client(URL, "ledger").lock(self.key, wait=20):
            pass

    def test_close_ends_a_wait_that_is_about_to_be_sent(self):
        take_open, requests = quartet._take_open, []

        def close_before_second_request(idle):
            requests.append(idle)
            if len(requests) == 1:  # this one finds the lock held
                return take_open(idle)
            self.ledger.close()
            return None

        with Client(URL, "ledger").lock(self.key, ttl=60):
            began = time.monotonic()
            with mock.patch("quartet._take_open", close_before_second_request):
                self.fails_with("closed", self.ledger.lock(self.key, wait=20).__enter__)
            self.assertLess(time.monotonic() - began, 19)

    def test_deleted_lock_is_lost(self):
        with self.assertRaises(LockLost), self.ledger.lock(self.key) as lock:
            self.ledger.delete(lock.condition["key"])

    def test_lock_without_renewals_is_lost(self):
        relay = Relay(at("/renew", refusal(503, "no_leader"), 1000))
        with self.assertRaises(LockLost), Client(relay.url, "ledger").lock(self.key, ttl=1) as lock:
            time.sleep(1)
            self.assertTrue(lock.lost)

    def test_error_of_the_block_releases_the_lock(self):
        with self.assertRaises(KeyError), self.ledger.lock(self.key):
            raise KeyError()
        self.assertEqual(list(self.ledger.scan(f"lock/{self.key}")), [])

    def test_forked_child_leaves_the_lock_alone(self):
        with self.ledger.lock(self.key):
            child = os.fork()
            if child != 0:
                os.waitpid(child, 0)
        if child == 0:
            os._exit(0)


class OrdinaryUse(Case):
    def setUp(self):
        super().setUp()
        self.write_and_read("first")

    def increment_with_alarm(self, handler):
        """Runs the handler of a signal while a write waits for its answer."""
        handled = threading.Event()

        def on_alarm(*_):
            try:
                handler()
            finally:
                handled.set()

        def hold(path, body):
            if path.endswith("/txn") and body["once"]["sequence"] == 0:
                signal.pthread_kill(threading.main_thread().ident, signal.SIGALRM)
                handled.wait()

        signal.signal(signal.SIGALRM, on_alarm)
        self.ledger = Client(Relay(hold).url, "ledger", timeout=60)
        return self.ledger.increment(self.key)

    def interrupt_with(self, kind):
        def interrupt():
            raise kind("timed out")

        self.assertRaises(kind, self.increment_with_alarm, interrupt)
        self.write_and_read(kind.__name__)

    def test_ctrl_c(self):
        self.interrupt_with(KeyboardInterrupt)

    def test_time_limit(self):
        self.interrupt_with(TimeoutError)

    def test_call_in_signal_handler(self):
        self.assertEqual(self.increment_with_alarm(lambda: self.ledger.increment(self.key)), 2)

    def test_threads(self):
        with ThreadPoolExecutor(8) as pool:
            list(pool.map(self.write_and_read, "abcdefgh"))

    def test_fork(self):
        child = os.fork()
        if child == 0:
            try:
                self.write_and_read("child")
                os._exit(0)
            finally:
                os._exit(1)
        self.write_and_read("parent")
        self.assertEqual(os.waitpid(child, 0)[1], 0)
        self.write_and_read("parent")

    def test_copies(self):
        for how, copy_of in COPIERS.items():
            for state, original in {"unused": Client(URL, "main"), "used": self.main}.items():
                with self.subTest(how=how, state=state):
                    session = original.session
                    twin = copy_of(original)
                    self.assertEqual(work(twin, how), (session, how))
                    self.assertFalse(idle_connections(twin) & idle_connections(original))
                    self.assertEqual(original.session, session)

    def test_copies_of_a_subclass(self):
        for how, copy_of in COPIERS.items():
            with self.subTest(how=how):
                twin = copy_of(NamedClient("till"))
                self.assertEqual((type(twin), twin.name), (NamedClient, "till"))

    def test_process_pools(self):
        clients = [Client(URL, "main"), self.main, self.ledger]
        keys = ["unused", "used", "strong"]
        expected = [(kv.session, key) for kv, key in zip(clients, keys)]
        for method in ("fork", "spawn"):
            context = multiprocessing.get_context(method)
            with self.subTest(method=method, pool="Pool"), context.Pool(1) as pool:
                self.assertEqual(pool.starmap(work, zip(clients, keys)), expected)
            with self.subTest(method=method, pool="Executor"), ProcessPoolExecutor(1, context) as pool:
                self.assertEqual(list(pool.map(work, clients, keys)), expected)
        self.write_and_read("after the pools")

    def test_session_is_handed_to_another_client(self):
        other = Client(URL, "main")
        other.session = "no token"
        self.fails_with("malformed_request", other.get, "first")
        other.session = self.main.session
        self.assertNotEqual(other.session, "")
        self.assertEqual(other.get("first"), "first 9")

    def test_new_thread_continues_the_session_and_keeps_its_own(self):
        session = self.main.session
        with ThreadPoolExecutor(1) as pool:
            self.assertEqual(pool.submit(work, self.main, "thread").result(), (session, "thread"))
        self.assertEqual(self.main.session, session)

    def test_connection_is_kept_beside_many_open_files(self):
        hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (2048, hard))
        for _ in range(1100):
            self.addCleanup(os.close, os.open(os.devnull, os.O_RDONLY))
        relay = Relay()
        self.main = Client(relay.url, "main")
        self.write_and_read("files")
        self.assertEqual(len(relay.connections), 1)

    def test_write_is_not_sent_on_a_closed_connection(self):
        relay = Relay()
        kv = Client(relay.url, "main")
        kv.put(self.key, "before")
        relay.connections[0].shutdown(socket.SHUT_RDWR)
        kv.put(self.key, "after")
        self.assertEqual(kv.get(self.key), "after")


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], *sys.argv[2:]], warnings="ignore")
