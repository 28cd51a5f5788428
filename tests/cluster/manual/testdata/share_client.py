"""Does to the manual's kv.py what ordinary programs do. The argument is the address of a replica."""
import copy
import multiprocessing
import os
import pickle
import resource
import signal
import socket
import sys
import unittest
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor

from kv import Client, Failed

host, port = sys.argv[1].split(":")
REPLICA = (host, int(port))
COPIERS = {
    "copy": copy.copy,
    "deepcopy": copy.deepcopy,
    "pickle": lambda kv: pickle.loads(pickle.dumps(kv)),
}


class NamedClient(Client):
    """A subclass with its own arguments and attributes."""

    def __init__(self, name):
        super().__init__([REPLICA])
        self.name = name


def work(kv, key):
    """Runs in a pool. Returns the session that has arrived, and the value that the worker has stored."""
    session = kv.session
    kv.call("put", key=key, value=key)
    return session, kv.call("get", key=key)["value"]


def idle_connections(kv):
    return {link for idle in kv.idle.values() for link, _ in idle}


class OrdinaryUse(unittest.TestCase):
    def setUp(self):
        self.kv = Client([REPLICA])
        self.write_and_read("first")

    def write_and_read(self, key):
        for value in (f"{key} {n}" for n in range(10)):
            self.kv.call("put", key=key, value=value)
            self.assertEqual(self.kv.call("get", key=key).get("value"), value)

    def watch_with_alarm(self, key, handler):
        cursor = self.kv.call("watch", key=key)["next"]
        signal.signal(signal.SIGALRM, lambda *_: handler())
        signal.setitimer(signal.ITIMER_REAL, 0.05)
        return self.kv.call("watch", key=key, after=cursor)

    def interrupt_with(self, kind):
        def interrupt():
            raise kind()

        with self.assertRaises(kind):
            self.watch_with_alarm(kind.__name__, interrupt)
        self.write_and_read(kind.__name__)

    def test_ctrl_c(self):
        self.interrupt_with(KeyboardInterrupt)

    def test_time_limit(self):
        self.interrupt_with(TimeoutError)

    def test_call_in_signal_handler(self):
        answer = self.watch_with_alarm("handler", lambda: self.write_and_read("handler"))
        self.assertEqual(answer["changes"][0]["key"], "handler")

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
            for state, original in {"unused": Client([REPLICA]), "used": self.kv}.items():
                with self.subTest(how=how, state=state):
                    twin = copy_of(original)
                    twin.call("status")
                    self.assertFalse(idle_connections(twin) & idle_connections(original))
                    session = original.session
                    self.assertEqual(work(twin, how), (session, how))
                    self.assertEqual(original.session, session)

    def test_copies_of_a_subclass(self):
        for how, copy_of in COPIERS.items():
            with self.subTest(how=how):
                twin = copy_of(NamedClient("till"))
                self.assertEqual((type(twin), twin.name), (NamedClient, "till"))

    def test_process_pools(self):
        clients = [Client([REPLICA]), self.kv]
        keys = ["unused", "used"]
        for method in ("fork", "spawn"):
            context = multiprocessing.get_context(method)
            with self.subTest(method=method, pool="Pool"), context.Pool(1) as pool:
                results = pool.starmap(work, zip(clients, keys))
                self.assertEqual(results, [("", "unused"), (self.kv.session, "used")])
            with self.subTest(method=method, pool="Executor"), ProcessPoolExecutor(1, context) as pool:
                results = list(pool.map(work, clients, keys))
                self.assertEqual(results, [("", "unused"), (self.kv.session, "used")])
        self.write_and_read("after the pools")

    def test_session_is_handed_to_another_client(self):
        other = Client([REPLICA])
        other.session = "no token"
        self.assertRaisesRegex(Failed, "malformed_request", other.call, "get", key="first")
        other.session = self.kv.session
        self.assertNotEqual(other.session, "")
        self.assertEqual(other.call("get", key="first")["value"], "first 9")

    def test_new_thread_continues_the_session_and_keeps_its_own(self):
        session = self.kv.session
        with ThreadPoolExecutor(1) as pool:
            self.assertEqual(pool.submit(work, self.kv, "thread").result(), (session, "thread"))
        self.assertEqual(self.kv.session, session)

    def test_many_open_files(self):
        hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (2048, hard))
        for _ in range(1100):
            self.addCleanup(os.close, os.open(os.devnull, os.O_RDONLY))
        self.kv = Client([REPLICA])
        self.write_and_read("files")
        self.answer_on_one_connection(3)

    def test_idle_connection_is_closed(self):
        self.answer_on_one_connection(1)
        self.write_and_read("idle")

    def answer_on_one_connection(self, count):
        """Connects the client to a stand-in for a replica, which answers `count` calls and stops."""
        def serve(listener):
            with listener, listener.accept()[0] as link, link.makefile("rb") as lines:
                link.sendall(b'{"hello":{}}\n')
                for _ in range(count):
                    lines.readline()
                    link.sendall(b'{"id":1,"ok":true,"value":"stand-in"}\n')

        listener = socket.create_server(("127.0.0.1", 0))
        self.kv = Client([listener.getsockname(), REPLICA])
        with ThreadPoolExecutor() as pool:
            pool.submit(serve, listener)
            for _ in range(count):
                self.assertEqual(self.kv.call("get", key="k").get("value"), "stand-in")


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1], warnings="ignore")
