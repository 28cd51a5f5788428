"""Does to quartet.py what ordinary programs do, and loses its answers. The argument is the URL of a replica."""
import copy
import enum
import functools
import gc
import http.client
import itertools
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
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from contextlib import contextmanager
from datetime import timedelta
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
        self.authorizations = []
        self.held = []  # functions that deliver the requests whose action was "hold"
        self.url = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, *request):
        if not isinstance(sys.exc_info()[1], ConnectionError):  # clients may leave without their answer
            super().handle_error(*request)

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
        self.server.authorizations.append(self.headers["Authorization"])
        action = self.server.plan(*request)
        if isinstance(action, tuple):
            return self.answer(*action)
        replica = http.client.HTTPConnection(urlsplit(URL).netloc)
        send = functools.partial(replica.request, self.command, self.path, data, {"Content-Type": "application/json"})
        if action == "hold":
            self.close_connection = True
            return self.server.held.append(lambda: [send(), replica.getresponse().read(), replica.close()])
        send()
        response = replica.getresponse()
        if action == "lose the answer":
            self.close_connection = True
        else:
            self.answer(response.status, response.read(), response.getheader("X-Quartet-Session", ""))
        replica.close()

    do_GET = do_PUT = do_POST = do_DELETE = relay

    def answer(self, status, body, session=""):
        self.send_response(status)
        self.send_header("X-Quartet-Session", session)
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


def holding(is_held):
    """A relay that keeps the requests for which `is_held(path, text)` is true, and breaks their connections."""
    return Relay(lambda path, body: "hold" if is_held(path, json.dumps(body)) else None)


def deliver(relay):
    assert relay.held, "no request was held"
    while relay.held:
        relay.held.pop()()


@contextmanager
def frozen_replica():
    with socket.create_server(("127.0.0.1", 0)) as silent:
        yield f"http://127.0.0.1:{silent.getsockname()[1]}"


def clocks_ahead(seconds):
    later = [each + seconds for each in quartet._clocks()]
    return mock.patch("quartet._clocks", lambda: later)


@contextmanager
def idle_without_threads(seconds):
    """Pretends that this is uWSGI without threads, and that time has passed since the last request."""
    monotonic = time.monotonic
    with mock.patch("quartet._stops_idle_threads", lambda: True):
        with mock.patch("time.monotonic", lambda: monotonic() + seconds):
            yield


def until(condition):
    """Waits for a condition. A failed call counts as false."""
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        try:
            if condition():
                return
        except QuartetError:
            pass
        time.sleep(0.01)
    raise AssertionError("the condition has not come true")


def event(cursor, *changes, reset=False):
    """An event of a watch. A change is a key, which is also its value, or "-" and a key that was deleted."""
    entries = [{"key": key[1:]} if key[0] == "-" else {"key": key, "value": key, "version": {"stamp": 1}} for key in changes]
    return f"data: {json.dumps({'reset': reset, 'changes': entries, 'next': cursor})}\n\n"


def streaming(*streams):
    """A client whose watch gets these streams, one after the other. A function is called for its stream."""
    streams = iter(streams)

    def plan(path, _):
        if not path.endswith("/watch"):
            return None
        stream = next(streams, refusal(401, "unauthorized"))
        stream = stream() if callable(stream) else stream
        return (200, stream.encode()) if isinstance(stream, str) else stream

    return Client(Relay(plan).url, "main", timeout=60)


def in_child(work):
    """Whether the work succeeds in a forked child."""
    child = os.fork()
    if child == 0:
        try:
            work()
            os._exit(0)
        finally:
            os._exit(1)
    return os.waitpid(child, 0)[1] == 0


def puts(keys, value="v"):
    return [{"op": "put", "key": key, "value": value} for key in keys]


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


class Arguments(Case):
    def test_wrong_argument_is_named_before_anything_is_sent(self):
        async def later(*_):
            pass

        relay = Relay()
        kv = Client(relay.url, "ledger")
        cases = [
            ("key", lambda: kv.get(True)),
            ("key", lambda: kv.delete("")),
            ("value", lambda: kv.put("k", "\ud800")),
            ("level", lambda: kv.put("k", "v", level="MOST")),
            ("context", lambda: kv.delete("k", context=1)),
            *(("ttl", lambda ttl=ttl: kv.put("k", "v", ttl=ttl))
              for ttl in (0, -1, True, "5", "", "10.000ms", float("nan"), timedelta(days=4000), [1])),
            ("ttl", lambda: kv.expire("k", 0)),
            ("ttl", lambda: kv.compare_and_set("k", "v", None, ttl=1)),
            ("expected", lambda: kv.compare_and_set("k", 1, "v")),
            ("by", lambda: kv.increment("k", 1.5)),
            ("by", lambda: kv.increment("k", 2**53)),
            ("change", lambda: kv.update("k", "v")),
            ("change", lambda: kv.update("k", later)),
            ("prefix", lambda: kv.scan(None)),
            ("prefix", lambda: kv.delete_prefix("")),
            ("before", lambda: kv.delete_range(prefix="a", before=None)),
            ("after", lambda: kv.delete_range(prefix="a", after="")),
            ("after", lambda: kv.delete_range(prefix="a", after="b")),
            ("all", lambda: kv.delete_range()),
            ("all", lambda: kv.delete_range(prefix="a", all=True)),
            ("before", lambda: kv.txn(then=[{"op": "delete_range", "prefix": "a", "before": None}])),
            ("prefix", lambda: kv.cache(None)),
            ("prefix", lambda: kv.watch("p", key="k")),
            ("limit", lambda: kv.keys(limit=-1)),
            ("reverse", lambda: kv.scan(reverse="false")),
            ("before", lambda: kv.count(before=b"k")),
            ("after", lambda: kv.watch(after=0)),
            ("on_reset", lambda: kv.watch(on_reset=later)),
            ("if_", lambda: kv.txn(if_={"key": "k", "absent": True})),
            ("then.0.*tll", lambda: kv.txn(then=[{"op": "put", "key": "k", "value": "v", "tll": 1}])),
            ("operations.1.*value", lambda: kv.batch(puts("a") + puts("b", None))),
            ("operations.0.*op", lambda: kv.batch([{"op": "increment", "key": "k"}])),
            ("name", lambda: kv.lock("")),
            ("wait", lambda: kv.lock("k", wait="soon")),
            ("ttl", lambda: kv.lock("k", ttl=None)),
            ("timeout", lambda: Client(relay.url, "ledger", timeout=0)),
            ("fail_fast", lambda: Client(relay.url, "ledger", fail_fast="no")),
        ]
        for at, (name, call) in enumerate(cases):
            with self.subTest(at=at), self.assertRaisesRegex((TypeError, ValueError), name):
                call()
        self.assertEqual(relay.requests, [])

    def test_each_duration_has_three_forms(self):
        for span in (5400, timedelta(minutes=90), "1h30m"):
            kv = Client(URL, "ledger", timeout=span)
            result = kv.txn(then=[{"op": "put", "key": self.key, "value": "v", "ttl": span}]).results[0]
            minutes = round((kv.read(self.key).expires_ms - result["version"]["wall_ms"]) / 60_000)
            with kv.lock(self.key, ttl=span, wait=span) as lock:
                self.assertEqual((kv.timeout, minutes, lock._ttl), (5400, 90, 5400))
            increment = {"op": "increment", "key": f"{self.key}/{span}", "ttl": span}
            version = kv.txn(then=[increment]).results[0]["version"]
            self.assertEqual(round((version["expires_ms"] - version["wall_ms"]) / 60_000), 90)

    def test_subclasses_mean_their_content(self):
        Word = enum.Enum("Word", {"KEY": self.key, "LEDGER": "ledger", "MAIN": "main", "ONE": "ONE", "TTL": "1h"}, type=str)
        for keyspace in (Word.LEDGER, Word.MAIN):
            kv = Client(URL, keyspace)
            kv.put(Word.KEY, Word.ONE, ttl=Word.TTL)
            self.assertEqual([kv.get(Word.KEY, level=Word.ONE), kv.get(self.key)], ["ONE", "ONE"])
            self.assertEqual(list(kv.keys(Word.KEY)), [self.key])
        self.assertTrue(self.ledger.expire(Word.KEY, None))
        Number = enum.Enum("Number", {"NINE": 9}, type=int)
        kv = Client(URL, "ranges")
        kv.put(Number.NINE, "nine")
        self.assertEqual([kv.get(Number.NINE), kv.batch([{"op": "get", "key": Number.NINE}])[0]["value"]], ["nine"] * 2)
        kv.delete(9)

    def test_number_names_one_key_in_a_keyspace_with_text_keys(self):
        for kv in (self.main, self.ledger):
            kv.put(7, "put")
            self.assertEqual([kv.get(7), kv.batch([{"op": "get", "key": 7}])[0]["value"]], ["put"] * 2)

    def test_secret_is_neither_sent_in_clear_nor_printed(self):
        cases = [
            (URL, {"token": "hidden", "ca_file": "quartet.pem"}),
            (URL, {"token": "hidden\nline"}),
            (URL, {"token": b"hidden"}),
            *((url, {}) for url in ("http://a:hidden@127.0.0.1", "http://a:hidden/x@127.0.0.1", "http://a:hidden",
                                    "a:hidden@127.0.0.1", f"{URL}?token=hidden", "hidden")),
        ]
        for at, (url, options) in enumerate(cases):
            with self.subTest(at=at):
                with self.assertRaises((TypeError, ValueError)) as caught:
                    Client(url, "main", **options)
                self.assertNotIn("hidden", f"{caught.exception} {caught.exception.__context__}")


class Secrets(Case):
    def get_from_another_machine(self, relay):
        """Reads with a secret from a host name that is not loopback, but resolves to the relay."""
        resolve = socket.getaddrinfo
        with mock.patch("socket.getaddrinfo", lambda host, *rest: resolve(host.replace("lab1.invalid", "127.0.0.1"), *rest)):
            return Client(f"http://lab1.invalid:{relay.server_port}", "main", token="chosen", timeout=1).get(self.key)

    def test_secret_goes_neither_to_a_replica_that_requires_tls_nor_to_another_server(self):
        for answer in (refusal(403, "forbidden"), (200, b"{}"), (401, b"<h1>Who are you?</h1>"), (502, b"")):
            relay = Relay(lambda *_: answer)
            self.assertRaises(QuartetError, self.get_from_another_machine, relay)
            self.assertEqual(set(relay.authorizations), {None})

    def test_secret_goes_to_a_replica_without_tls(self):
        relay = Relay(at("/peers", refusal(401, "unauthorized")))
        self.assertIsNone(self.get_from_another_machine(relay))
        self.assertEqual(relay.authorizations, [None, "Bearer chosen"])


class EverydayCalls(Case):
    def test_count_and_delete_prefix_cover_many_pages(self):
        for kv in (self.main, self.ledger, self.carts):
            kv.batch(puts(f"{self.key}/{n}" for n in range(1100)))
            self.assertEqual((kv.count(self.key), kv.delete_prefix(self.key), kv.count(self.key)), (1100, 1100, 0))

    def test_concurrent_calls_of_expire_succeed(self):
        self.ledger.put(self.key, "v")
        with ThreadPoolExecutor(8) as pool:
            self.assertTrue(all(pool.map(lambda _: self.ledger.expire(self.key, 600), range(40))))

    def test_ranges(self):
        keys = [f"{self.key}/{n:03}" for n in range(600)]
        for kv in (self.main, self.ledger):
            kv.batch(puts(keys))
            cases = [
                ({}, keys),
                ({"limit": 0}, []),
                ({"after": keys[9], "limit": 300}, keys[10:310]),
                ({"after": keys[9], "before": keys[400]}, keys[10:400]),
                ({"reverse": True, "limit": 257}, keys[:342:-1]),
                ({"reverse": True, "after": keys[9], "before": keys[400]}, keys[399:9:-1]),
            ]
            for options, expected in cases:
                self.assertEqual(list(kv.keys(self.key, **options)), expected)
                self.assertEqual([entry.key for entry in kv.scan(self.key, **options)], expected)
            self.assertEqual(kv.count(self.key, after=keys[9], before=keys[400]), 390)
            self.assertEqual([kv.delete_prefix(f"{self.key}/1"), kv.count(self.key)], [100, 500])

    def test_delete_prefix_continues_the_session(self):
        for kv in (self.main, self.ledger):
            kv.put(self.key, "v")
            before = kv.session
            kv.delete_prefix(self.key)
            after = kv.session
            self.assertNotEqual(after, before)
            self.assertEqual(kv.delete_prefix(self.key), 0)
            self.assertNotIn(kv.session, ("", before))

    def test_delete_range_takes_bounds(self):
        for kv in (self.main, self.ledger, self.carts):
            keys = [f"{self.key}/{n:03}" for n in range(600)]
            kv.batch(puts(keys))
            self.assertEqual(kv.delete_range(prefix=self.key, after=keys[9], before=keys[590]), 580)
            self.assertRaises(QuartetError, kv.delete_range, after=99, before=keys[5])
            self.assertEqual(list(kv.keys(self.key)), keys[:10] + keys[590:])
            self.assertEqual(kv.delete_prefix(self.key), 20)

    def test_transaction_deletes_a_range(self):
        self.ledger.batch(puts([f"{self.key}/1", f"{self.key}/2"]))
        _, results = self.ledger.txn(then=[{"op": "delete_range", "prefix": self.key}, *puts([f"{self.key}/3"])])
        self.assertEqual((results[0]["deleted"], list(self.ledger.keys(self.key))), (2, [f"{self.key}/3"]))

    def test_repeated_range_delete_returns_its_first_count(self):
        self.ledger.batch(puts([f"{self.key}/1", f"{self.key}/2"]))
        relay = Relay(lambda *_: "lose the answer" if len(relay.bodies("/keys")) == 1 else None)
        self.assertEqual(Client(relay.url, "ledger").delete_prefix(self.key), 2)
        self.assertEqual(len(relay.bodies("/keys")), 2)

    def test_eventual_range_delete_goes_on_after_its_deadline(self):
        self.main.batch(puts(f"{self.key}/{n}" for n in range(3000)))
        deadline_in = quartet._Order.deadline_in
        relay = Relay()
        with mock.patch("quartet._Order.deadline_in", lambda order, span: deadline_in(order, span / 20)):
            self.assertEqual(Client(relay.url, "main", timeout=30).delete_prefix(self.key), 3000)
        self.assertEqual(self.main.count(self.key, level="ALL"), 0)

    def test_durations_from_a_deadline_that_is_over_or_near(self):
        self.ledger.put(self.key, "v", ttl=0.0005)
        with self.ledger.lock(self.key, wait=-0.1) as lock:
            self.assertFalse(lock.lost)

    def test_expire(self):
        key = f"{self.key}/a b?/.."
        kv = self.ledger
        self.assertFalse(kv.expire(key, 60))
        kv.put(key, "v")
        self.assertTrue(kv.expire(key, 600))
        self.assertIsNotNone(kv.read(key).expires_ms)
        self.assertTrue(kv.expire(key, None))
        self.assertIsNone(kv.read(key).expires_ms)
        with self.assertRaisesRegex(QuartetError, 'mode = "strong"'):
            self.main.expire(key, 60)

    def test_only_a_new_counter_gets_the_ttl(self):
        kv = Client(Relay(at("/increment", "lose the answer")).url, "ledger")
        self.assertEqual(kv.increment(self.key, 5, ttl="1h"), 5)
        expires_ms = kv.read(self.key).expires_ms
        self.assertIsNotNone(expires_ms)
        self.assertEqual((kv.increment(self.key, ttl="2h"), kv.read(self.key).expires_ms), (6, expires_ms))

    def test_updates_count_once_and_keep_the_expiry_time(self):
        self.ledger.put(self.key, "", ttl="1h")
        expires_ms = self.ledger.read(self.key).expires_ms
        kv = Client(Relay(at("/batch", "lose the answer", 8)).url, "ledger", timeout=60)
        with ThreadPoolExecutor(4) as pool:
            values = list(pool.map(lambda _: kv.update(self.key, lambda old: old + "x"), range(20)))
        self.assertEqual(sorted(map(len, values)), list(range(1, 21)))
        self.assertEqual(kv.read(self.key).expires_ms, expires_ms)
        kv.update(self.key, lambda old: old, ttl="2h")
        self.assertGreater(kv.read(self.key).expires_ms, expires_ms)

    def test_update_deletes_only_when_told(self):
        kv = self.ledger
        self.assertEqual([kv.update(self.key, lambda old: old), kv.update(self.key, lambda old: "v")], [None, "v"])
        self.assertRaisesRegex(TypeError, "DELETE", kv.update, self.key, lambda old: None)
        self.assertEqual([kv.update(self.key, lambda old: quartet.DELETE), kv.get(self.key)], [None, None])
        self.assertIn("strong", str(self.fails_with("malformed_request", self.main.update, self.key, str)))

    def test_update_gives_up_on_a_key_that_always_changes(self):
        kv = Client(URL, "ledger", timeout=2)
        with self.assertRaisesRegex(QuartetError, "timeout"):
            kv.update(self.key, lambda _: f"{self.ledger.increment(self.key)} and more")


class Batches(Case):
    def test_operations_on_a_key_keep_their_order(self):
        get, delete = ({"op": op, "key": self.key} for op in ("get", "delete"))
        for kv in (self.main, self.ledger, self.carts):
            results = kv.batch([get, *puts([self.key], "a"), get, delete, get])
            self.assertEqual([result.get("value") for result in results], [None, None, "a", None, None])
            self.assertEqual(kv.batch([]), [])

    def test_many_operations_take_few_requests_and_large_ones_fit(self):
        relay = Relay()
        kv = Client(relay.url, "ledger", timeout=60)
        kv.batch(puts(f"{self.key}/{n}" for n in range(1100)))
        self.assertLess(len(relay.requests), 8)
        large = [f"{self.key}/large{n}" for n in range(8)]
        kv.batch(puts(large, "v" * 900_000))
        results = kv.batch({"op": "get", "key": key} for key in large)
        self.assertEqual([len(result["value"]) for result in results], [900_000] * 8)
        self.assertEqual(kv.delete_prefix(self.key), 1108)

    def test_batch_continues_the_session(self):
        self.main.batch(puts([self.key]))
        self.assertNotEqual(self.main.session, "")

    def test_failed_operation_raises_with_all_results(self):
        large = puts([f"{self.key}/large"], "v" * 2_000_000)
        with self.assertRaisesRegex(OutcomeUnknown, "too_large: 1 of 2") as caught:
            self.ledger.batch(large + puts([self.key]))
        results = pickle.loads(pickle.dumps(caught.exception)).results
        self.assertEqual(["error" in result for result in results], [True, False])
        error = self.fails_with("too_large", self.ledger.batch, [{"op": "get", "key": self.key}] + large)
        self.assertEqual(error.results[0]["value"], "v")

    def test_get_chooses_no_sibling_and_delete_removes_all(self):
        self.carts.batch(puts([self.key], "milk") + puts([self.key], "eggs"))
        self.fails_with("conflict", self.carts.batch, [{"op": "get", "key": self.key}])
        self.carts.batch([{"op": "delete", "key": self.key}])
        self.assertIsNone(self.carts.get(self.key))

    def test_strong_batch_is_repeated_and_counts_once(self):
        changes = self.ledger.watch(self.key)
        refused = 200, b"[%s]" % refusal(503, "no_leader")[1]
        actions = iter(["lose the answer", refused])
        relay = Relay(lambda path, _: next(actions, None) if path.endswith("/batch") else None)
        Client(relay.url, "ledger").batch(puts([self.key], "first"))
        self.ledger.put(self.key, "second")
        self.assertEqual([change.value for change in islice(changes, 2)], ["first", "second"])

    def test_group_is_repeated_whole_and_counts_once(self):
        keys = [f"{self.key}/{n}" for n in range(50)]

        def plan(path, _):
            attempts = len(relay.bodies("/batch"))
            if attempts == 2:
                self.ledger.put(keys[-1], "second")
            return "lose the answer" if attempts == 1 else None

        relay = Relay(plan)
        kv = Client(relay.url, "ledger")
        results = kv.batch(puts(keys, "first"))
        first, repeat = relay.bodies("/batch")
        self.assertEqual((first, "once" in first), (repeat, True))
        self.assertEqual(len({result["version"]["stamp"] for result in results}), 1)
        self.assertEqual([kv.get(keys[0]), kv.get(keys[-1])], ["first", "second"])

    def test_bad_write_of_a_group_fails_alone_even_after_a_lost_answer(self):
        for losses in (0, 1):
            keys = [f"{self.key}/{losses}/a", "k" * 5000, f"{self.key}/{losses}/b"]
            with self.assertRaises(QuartetError) as caught:
                Client(Relay(at("/batch", "lose the answer", losses)).url, "ledger").batch(puts(keys))
            self.assertEqual([result["error"].definite if "error" in result else None
                              for result in caught.exception.results], [None, True, None])
            self.assertEqual(self.ledger.count(f"{self.key}/{losses}/"), 2)

    def test_refused_repeat_of_a_group_is_never_applied_twice(self):
        for first in ("hold", "lose the answer"):
            keys = [f"{self.key}/{first}/{n}" for n in range(2)]
            changes = self.ledger.watch(keys[0])
            actions = iter([first, refusal(400, "malformed_request")])
            relay = Relay(lambda path, _: next(actions, None) if path.endswith("/batch") else None)
            kv = Client(relay.url, "ledger")
            if first == "hold":
                kv.batch(puts(keys, "first"))
                deliver(relay)
            else:
                self.assertRaises(OutcomeUnknown, kv.batch, puts(keys, "first"))
            kv.put(keys[0], "second")
            self.assertEqual([change.value for change in islice(changes, 2)], ["first", "second"])

    def test_no_group_goes_to_a_replica_that_does_not_offer_them(self):
        def plan(path, body):
            if path.endswith("/register"):
                self.ledger._call("POST", "/register", body)
                return 200, json.dumps({"registered": body["client"]}).encode()

        relay = Relay(plan)
        Client(relay.url, "ledger").batch(puts([f"{self.key}/a", f"{self.key}/b"]))
        [body] = relay.bodies("/batch")
        self.assertEqual(["once" in each for each in (body, *body["requests"])], [False, True, True])

    def test_many_puts_and_deletes_form_groups_of_their_own(self):
        relay = Relay()
        kinds = itertools.cycle([{"op": "put", "value": "v"}, {"op": "delete"}, {"op": "get"}])
        operations = [{**kind, "key": f"{self.key}/{n}"} for n, kind in zip(range(300), kinds)]
        Client(relay.url, "ledger").batch(operations)
        groups = [[each["op"] for each in body["requests"]] for body in relay.bodies("/batch") if "once" in body]
        self.assertEqual(groups, [["put"] * 100, ["delete"] * 100])
        self.assertEqual(self.ledger.count(self.key), 100)
        relay = Relay()
        kv = Client(relay.url, "main")
        kv.delete(self.key)
        kv.batch(operations)
        self.assertEqual({each["op"] for each in relay.bodies("/batch")[1]["requests"]}, {"put", "delete", "get"})

    def test_group_over_large_values_is_sent_singly(self):
        keys = [f"{self.key}/{n}" for n in range(140)]
        self.ledger.batch(puts(keys, "x" * 64_000))
        self.ledger.batch({"op": "delete", "key": key} for key in keys)
        self.assertEqual(self.ledger.count(self.key), 0)

    def test_eventual_batch_stops_at_an_unknown_outcome(self):
        kv = Client(Relay(at("/batch", "lose the answer")).url, "carts")
        with self.assertRaises(OutcomeUnknown) as caught:
            kv.batch(puts([self.key], "first") + puts([self.key], "second"))
        self.assertEqual([result["error"].definite for result in caught.exception.results], [False, True])
        self.assertEqual(kv.read(self.key).values, ["first"])


class Caches(Case):
    def test_cache_follows_its_prefix_until_the_client_is_closed(self):
        a, b = f"{self.key}/a", f"{self.key}/b"
        self.ledger.put(a, "1")
        cache = self.ledger.cache(self.key)
        self.assertEqual((dict(cache), cache.get(b), len(cache), a in cache), ({a: "1"}, None, 1, True))
        self.ledger.txn(then=[{"op": "delete", "key": a}, *puts([b], "2")])
        until(lambda: cache.copy() == {b: "2"})
        self.ledger.close()
        self.fails_with("closed", cache.get, b)

    def expiring(self, clock, **fields):
        """A cache whose watch sends one event, with values that expire at second 1100 or 9000, and then falls silent."""
        def values(*expiries):
            return [{"value": str(each), "stamp": 1, "expires_ms": each * 1000} for each in expiries]

        changes = [{"key": key, "value": each[0]["value"], "version": each[0], **({"siblings": each} if each[1:] else {})}
                   for key, each in {"short": values(1100), "long": values(9000), "both": values(1100, 9000)}.items()]
        stream = f"data: {json.dumps({'reset': True, 'changes': changes, 'next': '1.a', **fields})}\n\n"
        answers = iter([(200, stream.encode()), (200, b'{"clock_stamp":%d}' % (clock * 1000 * 2048))])
        kv = Client(Relay(lambda *_: next(answers, (502, b""))).url, "carts")
        self.addCleanup(kv.close)
        return kv.cache()

    def test_values_expire_during_an_outage_by_the_clock_of_the_replicas(self):
        cache = self.expiring(clock=1000)
        self.assertEqual((cache["short"], len(cache)), ("1100", 3))
        with clocks_ahead(10):
            self.assertEqual((cache["short"], len(cache)), ("1100", 3))
        with clocks_ahead(200):
            self.assertEqual((cache.get("short"), "short" in cache, len(cache)), (None, False, 2))
            self.assertEqual((list(cache), cache.copy()), (["long", "both"], {"long": "9000", "both": "9000"}))

    def test_clock_of_one_replica_hides_values_only_while_the_watch_is_not_current(self):
        cache = self.expiring(clock=1104)
        self.assertEqual((cache.get("short"), "short" in cache, len(cache)), ("1100", True, 3))
        self.fails_with("conflict", cache.get, "both")
        self.fails_with("conflict", cache.copy)
        with clocks_ahead(6):
            self.assertEqual(list(cache), ["long", "both"])
        self.assertEqual(list(self.expiring(clock=1104, maybe_stale=True)), ["long", "both"])

    def test_watch_removes_expired_values(self):
        caches = [kv.cache(self.key) for kv in (self.main, self.ledger, self.carts)]
        self.assertFalse(any(caches))
        context = self.carts.read(self.key).context
        self.carts.put(self.key, "lasting", context=context)
        with mock.patch("quartet._Order.wall_ms", return_value=0):
            self.carts.put(self.key, "short", ttl=1, context=context)
            for kv, cache in zip((self.main, self.ledger), caches):
                kv.put(self.key, "short", ttl=1)
                until(lambda: cache)
            until(lambda: [cache.copy() for cache in caches] == [{}, {}, {self.key: "lasting"}])

    def test_read_of_all_keys_reads_the_clock_at_most_once(self):
        for fields, count in (({}, 0), ({"maybe_stale": True}, 1)):
            self.ledger.batch({**put, "ttl": 600} for put in puts(f"{self.key}/{n}" for n in range(3)))
            cache = self.expiring(clock=1104, **fields) if fields else self.ledger.cache(self.key)
            self.assertTrue(cache)
            for read in (len, bool, quartet.Cache.copy):
                with mock.patch("quartet._Order.wall_ms", return_value=1104_000) as wall_ms:
                    read(cache)
                self.assertEqual(wall_ms.call_count, count)

    def test_reload_without_threads_stays_with_the_replica_that_works(self):
        self.ledger.put(self.key, "v")
        down = Relay(lambda *_: (502, b""))
        with Client([down.url, URL], "ledger") as kv:
            cache = kv.cache(self.key)
            self.assertEqual(cache[self.key], "v")
            self.ledger.put(self.key, "later")
            with idle_without_threads(2):
                self.assertEqual(cache[self.key], "later")
        self.assertEqual(len(down.requests), 1)

    def test_reads_without_threads_seldom_wait_in_an_outage_and_then_recover(self):
        streams = [(200, event("1.a", "a", reset=True).encode())]
        with Client(Relay(lambda *_: streams[-1]).url, "main") as kv:
            cache = kv.cache()
            self.assertEqual(list(cache), ["a"])
            streams.append((502, b""))
            kv.timeout = 0.2
            for seconds in (2, 4):
                with idle_without_threads(seconds):
                    begun = time.monotonic()
                    self.assertEqual([cache["a"] for _ in range(50)], ["a"] * 50)
                    # Expect some wait, because the thread of the watch has no other time to run.
                    self.assertTrue(0.1 <= time.monotonic() - begun < 4, time.monotonic() - begun)
            streams.append((200, event("1.b", "b", reset=True).encode()))
            with idle_without_threads(6):
                until(lambda: list(cache) == ["b"])

    def test_cache_shows_no_entry_half_done_and_drops_the_half_at_a_reset(self):
        begun = event("1.a", "a", "b", "c", reset=True) + event("2.a.YQ", "-a")
        for rest, expected in ((event("2.a", "-b"), ["c"]), (event("1.b", "a", "d", reset=True), ["a", "d"])):
            is_half_read, may_end = threading.Event(), threading.Event()
            with streaming(begun, lambda: (is_half_read.set(), may_end.wait(), rest)[2], *[""] * 1000) as kv:
                cache = kv.cache()
                self.assertTrue(cache and is_half_read.wait(20))
                self.assertEqual(list(cache), ["a", "b", "c"])
                may_end.set()
                until(lambda: list(cache) == expected)

    def test_cache_leaves_a_silent_replica(self):
        self.main.put(self.key, "v")
        with socket.create_server(("127.0.0.1", 0)) as silent:
            with Client([f"http://127.0.0.1:{silent.getsockname()[1]}", URL], "main", timeout=1) as kv:
                until(lambda: kv.cache(self.key)[self.key] == "v")

    def test_cache_ends_with_a_client_that_is_no_longer_used(self):
        earlier = set(threading.enumerate())
        self.assertEqual(len(Client(URL, "main").cache(self.key)), 0)
        until(lambda: gc.collect() >= 0 and set(threading.enumerate()) <= earlier)

    def test_cache_resumes_after_a_fork(self):
        self.ledger.put(self.key, "before")
        cache = self.ledger.cache(self.key)
        self.assertEqual(cache[self.key], "before")

        def follow():
            for value in ("first", "second"):
                self.ledger.put(self.key, value)
                until(lambda: cache[self.key] == value)

        self.assertTrue(in_child(follow))

    def test_reset_swaps_the_whole_copy_and_a_lasting_error_raises(self):
        steps = threading.Barrier(2, timeout=60)

        def held(stream):
            return lambda: [steps.wait(), steps.wait(), stream][-1]

        kv = streaming(
            event("0") + event("1.a", "a", "b", reset=True),
            refusal(503, "unavailable"),
            event("1.a") + event("0", "c", reset=True),
            held(event("0") + event("0", "a", reset=True) + event("1.b", "d")),
            held(refusal(401, "unauthorized")),
        )
        self.addCleanup(kv.close)
        cache = kv.cache()
        self.assertEqual(list(cache), ["a", "b"])
        for expected in (["a", "b"], ["a", "d"]):
            steps.wait()
            self.assertEqual(list(cache), expected)
            steps.wait()
        with self.assertRaisesRegex(QuartetError, "unauthorized"):
            for _ in range(6000):
                self.assertEqual(cache["a"], "a")
                time.sleep(0.01)

    def test_first_read_raises_in_an_outage_and_a_later_one_succeeds(self):
        is_down = True
        kv = Client(Relay(lambda *_: refusal(503, "no_leader") if is_down else (200, stream)).url, "main", timeout=0.3)
        stream = (event("0") + event("1.a", "a", reset=True)).encode()
        self.addCleanup(kv.close)
        cache = kv.cache()
        self.assertRaises(QuartetError, cache.get, "a")
        is_down = False
        until(lambda: cache["a"] == "a")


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
        error = self.fails_with("compacted", next, self.main.watch(self.key, after=foreign))
        self.assertIn("on_reset", str(error))
        resets = []
        change = next(self.main.watch(self.key, after=foreign, on_reset=lambda: resets.append(True)))
        self.assertEqual((resets, change.value), ([True], "present"))

    def changes_of(self, streams, **options):
        found = []
        with self.assertRaisesRegex(QuartetError, "unauthorized"):
            for change in streaming(*streams).watch(**options):
                found.append((change.value or f"-{change.key}", change.cursor))
        return found

    def test_watch_from_the_start_reports_vanished_keys_before_its_cursor_moves(self):
        streams = [
            event("0") + event("1.a", "a", "b", "c", reset=True) + event("2.a", "-c"),
            event("2.a") + event("0", "d", reset=True),  # this listing breaks off
            event("0") + event("0", "a", reset=True) + event("1.b", "e"),
        ]
        first = [("a", "0"), ("b", "0"), ("c", "1.a"), ("-c", "2.a")]
        self.assertEqual(self.changes_of(streams, after="0"),
                         first + [("d", "2.a"), ("a", "2.a"), ("e", "2.a"), ("-b", "2.a"), ("-d", "1.b")])
        self.assertEqual(self.changes_of(streams, after="0", on_reset=lambda: None),
                         first + [("d", "0"), ("a", "0"), ("e", "1.b")])

    def test_watch_of_one_key_reports_its_state_unless_it_knew_of_its_absence(self):
        stream = event("1.a") + event("1.b", reset=True) + event("1.c", reset=True) + event("1.d", "k", reset=True)
        self.assertEqual(self.changes_of([stream], key="k"), [("-k", "1.b"), ("k", "1.d")])
        self.assertEqual(self.changes_of([stream], key="k", after="0"), [("k", "1.d")])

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
            relay = Relay(at("/batch", action))
            kv = Client([relay.url, URL], "carts")
            self.assertRaises(OutcomeUnknown, kv.put, self.key, "once")
            self.assertEqual(kv.read(self.key).values, ["once"])
            self.assertEqual(len(relay.bodies("/batch")), 1)

    def test_refused_write_and_lost_read_are_repeated(self):
        Client([Relay(at("/batch", refusal(503, "unavailable"))).url, URL], "carts").put(self.key, "v")
        self.assertEqual(Client([Relay(at("/keys", "lose the answer")).url, URL], "carts").get(self.key), "v")

    def test_refusal_after_a_lost_answer_is_no_proof(self):
        actions = iter(["lose the answer", refusal(401, "unauthorized")])
        relay = Relay(lambda path, _: next(actions) if path.endswith("/txn") else None)
        self.assertRaises(OutcomeUnknown, Client(relay.url, "ledger").increment, self.key)

    def test_fail_fast_sends_nothing_until_the_outage_ends(self):
        is_down = True
        relay = Relay(lambda *_: refusal(503, "no_leader") if is_down else None)
        kv = Client([relay.url, relay.url + "/"], "ledger", timeout=0.5, fail_fast=True)
        self.fails_with("no_leader", kv.get, self.key)
        kv.timeout = 600
        until(lambda: "fail_fast" in str(self.fails_with("no_leader", kv.get, self.key)))
        for call in (lambda: kv.put(self.key, "v"), kv.watch, lambda: kv.batch(puts("k"))):
            self.fails_with("no_leader", call)
        self.assertEqual({path.rpartition("/")[2] for path, _ in relay.requests}, {"keys"})
        # Read the cache only now, because its thread tries to load the keys even during an outage.
        self.fails_with("no_leader", len, kv.cache())
        until(lambda: relay.bodies("/watch"))
        is_down = False
        until(lambda: kv.increment(self.key) == 1)
        kv.close()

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


class OtherReplicas(Case):
    def calls(self):
        """Each kind of call, with its keyspace and its result."""
        def locked(kv):
            with kv.lock(self.key):
                return True

        for kv in (self.main, self.ledger):
            kv.put(self.key, "v")
        yield "ledger", lambda kv: kv.expire(self.key, 600), True
        yield "ledger", lambda kv: kv.update(self.key, str), "v"
        yield "ledger", locked, True
        for name in ("main", "ledger"):
            yield name, lambda kv: kv.get(self.key), "v"
            yield name, lambda kv: kv.count(self.key), 1
            yield name, lambda kv: next(kv.watch(self.key, after="0")).value, "v"
            yield name, lambda kv: kv.cache(self.key)[self.key], "v"
            yield name, lambda kv: kv.put(self.key, "v"), None
            yield name, lambda kv: kv.delete_prefix(self.key), 1

    def go_on_after(self, first):
        for at, (keyspace, call, expected) in enumerate(self.calls()):
            # Spell the URL differently each time, because the clients of one cluster share what they have learnt.
            with self.subTest(at=at), Client([first + "/" * at, URL], keyspace, timeout=4) as kv:
                self.assertEqual(call(kv), expected)

    def test_every_call_leaves_a_replica_that_lacks_the_token(self):
        self.go_on_after(Relay(lambda *_: refusal(401, "unauthorized")).url)

    def test_every_call_leaves_a_frozen_replica(self):
        with frozen_replica() as frozen:
            self.go_on_after(frozen)

    def test_wait_for_a_lock_leaves_a_replica_that_freezes(self):
        thawed = threading.Event()
        self.addCleanup(thawed.set)
        actions = iter([refusal(409, "conflict")])
        relay = Relay(lambda *_: next(actions, None) or thawed.wait())
        begun = time.monotonic()
        with Client([relay.url, URL], "ledger", timeout=4).lock(self.key):
            self.assertLess(time.monotonic() - begun, 30)

    def test_refusal_of_a_token_is_final_once_all_were_asked_and_most_refuse(self):
        refusing = [Relay(lambda *_: refusal(401, "unauthorized")).url for _ in range(2)]
        self.assertIsNone(Client([*refusing, URL], "ledger").get(self.key))
        kv = Client([*refusing, Relay(lambda *_: (502, b"")).url], "ledger", timeout=600)
        for call in (lambda: kv.get(self.key), kv.watch, lambda: len(kv.cache())):
            self.fails_with("unauthorized", call)
        leaderless = Relay(lambda *_: refusal(503, "no_leader")).url
        self.fails_with("no_leader", Client([leaderless, refusing[0]], "ledger", timeout=0.5).get, self.key)

    def test_cache_keeps_its_values_while_only_a_minority_refuses_the_token(self):
        streams = iter([(200, event("1.a", "a", reset=True).encode())])
        down = Relay(lambda *_: next(streams, (502, b"")))
        refusing = Relay(lambda *_: refusal(401, "unauthorized"))
        with Client([down.url, refusing.url], "main") as kv:
            cache = kv.cache()
            until(lambda: self.assertEqual(cache["a"], "a") or len(refusing.requests) > 2)


class LateWrites(Case):
    def test_no_write_undoes_the_next(self):
        firsts = {
            "put": lambda kv, key: kv.put(key, "late"),
            "delete": lambda kv, key: kv.delete(key),
            "batch": lambda kv, key: kv.batch(puts([key], "late")),
            "group": lambda kv, key: kv.batch(puts([f"{key}other", key], "late")),
            "delete_prefix": lambda kv, key: kv.delete_prefix(key),
            "expire": lambda kv, key: kv.expire(key, 0.001),
        }
        is_holding = False
        relay = holding(lambda path, text: is_holding and text != "{}" and not path.endswith("/register"))
        for keyspace, name in itertools.product(("main", "carts", "ledger"), firsts):
            if name == "expire" and keyspace != "ledger":
                continue
            with self.subTest(keyspace=keyspace, first=name):
                kv, key = Client(relay.url, keyspace, timeout=1), f"{self.key}/{name}/"
                until(lambda: kv.put(key, "first") is None)
                is_holding = True
                self.assertRaises(OutcomeUnknown, firsts[name], kv, key)
                is_holding, kv.timeout = False, 60
                # Take a new name, as after a minute without writes.
                quartet._Name.of(kv).used -= 61
                kv.put(key, "next", context=kv.read(key).context)
                deliver(relay)
                time.sleep(0.002)
                self.assertEqual(kv.read(key).values, ["next"])

    def test_late_put_does_not_outlast_delete_prefix(self):
        for keyspace in ("main", "ledger"):
            relay = holding(lambda _, text: '"late"' in text)
            kv = Client(relay.url, keyspace, timeout=1)
            self.assertRaises(OutcomeUnknown, kv.put, self.key, "late")
            kv.timeout = 60
            self.assertEqual(kv.delete_prefix(self.key), 0)
            deliver(relay)
            self.assertIsNone(kv.get(self.key))

    def test_strong_write_waits_for_an_older_open_one_only_on_the_fenced_key(self):
        go_on = threading.Event()
        self.addCleanup(go_on.set)
        relay = holding(lambda _, text: '"late"' in text or ('"slow"' in text and not go_on.wait()))
        hasty, patient = (Client(relay.url, "ledger", timeout=timeout) for timeout in (1, 600))
        with ThreadPoolExecutor(1) as pool:
            slow = pool.submit(patient.put, f"{self.key}/other", "slow")
            until(lambda: relay.bodies("/txn"))
            try:
                self.assertRaises(OutcomeUnknown, hasty.put, self.key, "late")
                patient.put(f"{self.key}/third", "v")
                self.fails_with("timeout", hasty.put, self.key, "next")
            finally:
                go_on.set()
            slow.result()
        patient.put(self.key, "next")
        deliver(relay)
        self.assertEqual(patient.get(self.key), "next")

    def test_interrupted_write_does_not_undo_the_next(self):
        def interrupt(_, text):
            if '"late"' in text:
                signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)
                return interrupted.wait()

        signal.signal(signal.SIGINT, signal.default_int_handler)
        for keyspace in ("main", "ledger"):
            interrupted, relay = threading.Event(), holding(interrupt)
            kv = Client(relay.url, keyspace, timeout=60)
            self.assertRaises(KeyboardInterrupt, kv.put, self.key, "late")
            interrupted.set()
            kv.put(self.key, "next")
            until(lambda: relay.held)
            deliver(relay)
            self.assertEqual(kv.get(self.key), "next")

    def test_write_that_has_missed_its_deadline_is_repeated(self):
        relay = Relay(at("/clock", (200, b'{"clock_stamp":1}')))
        Client(relay.url, "carts").put(self.key, "v")
        self.assertEqual((len(relay.bodies("/batch")), self.carts.read(self.key).values), (2, ["v"]))


class Locks(Case):
    def test_condition_of_a_lease_from_the_library_is_passed_on(self):
        relay = Relay()
        condition = {"key": self.key, "value": "worker", "lease_stamp": 7}
        self.assertFalse(Client(relay.url, "ledger").txn(if_=[condition], then=puts([self.key])))
        self.assertEqual(relay.bodies("/txn")[0]["if"], [condition])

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

    @unittest.skipUnless(sys.platform == "linux", "only Linux tells a step of the clock from a sleep")
    def test_lock_outlasts_a_small_step_of_the_clock_but_no_sleep(self):
        wall, steady = time.time, time.clock_gettime
        with self.assertRaises(LockLost), self.ledger.lock(self.key, ttl=8) as lock:
            with mock.patch("time.time", lambda: wall() + 9):
                was_lost = lock.lost
            with mock.patch("time.clock_gettime", lambda clock: steady(clock) + 9):
                self.assertEqual((was_lost, lock.lost), (False, True))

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

    def test_forked_child_sees_the_renewals_and_the_release(self):
        def outlast_ttl():
            time.sleep(3.2)
            assert not lock.lost

        with self.ledger.lock(self.key, ttl=3) as lock:
            self.assertTrue(in_child(outlast_ttl))
        with self.ledger.lock(self.key, ttl=600) as lock:
            child = multiprocessing.get_context("fork").Process(target=until, args=(lambda: lock.lost,))
            child.start()
        child.join()
        self.assertEqual((child.exitcode, lock.lost), (0, False))

    def test_decorated_function_holds_the_lock_in_each_call(self):
        @self.ledger.lock(self.key)
        def holders():
            return len(list(self.ledger.scan(f"lock/{self.key}")))

        self.assertEqual([holders(), holders(), holders.__wrapped__()], [1, 1, 0])

    def test_use_that_would_run_unlocked_is_refused(self):
        async def coroutine():
            pass

        def generator():
            yield

        async def async_generator():
            yield

        locking = self.ledger.lock(self.key)
        for work in (coroutine, generator, async_generator, contextmanager(generator), Case):
            self.assertRaises(TypeError, locking, work)
        for work in (coroutine, generator, async_generator):
            self.assertRaises(TypeError, locking(lambda: work()))
        self.assertRaises(TypeError, bool, locking)
        with locking:
            self.assertRaises(TypeError, locking.__enter__)
            self.assertRaises(LockHeld, self.ledger.lock(self.key, wait=0).__enter__)


class OrdinaryUse(Case):
    def setUp(self):
        super().setUp()
        self.write_and_read("first")

    def increment_with_alarm(self, handler, wrap=lambda function: function):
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

        signal.signal(signal.SIGALRM, wrap(on_alarm))
        self.ledger = Client(Relay(hold).url, "ledger", timeout=60)
        return self.ledger.increment(self.key)

    def interrupt_with(self, kind, *wrap):
        def interrupt():
            raise kind("timed out")

        self.assertRaises(kind, self.increment_with_alarm, interrupt, *wrap)
        self.write_and_read(kind.__name__)

    def test_ctrl_c(self):
        self.interrupt_with(KeyboardInterrupt)

    def test_time_limit(self):
        self.interrupt_with(TimeoutError)

    def test_other_errors_of_a_signal_handler(self):
        self.interrupt_with(OSError)
        self.interrupt_with(ConnectionResetError, functools.partial)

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
