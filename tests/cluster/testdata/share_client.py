"""Does to the manual's kv.py what ordinary programs do. The argument is the address of a replica."""
import os
import resource
import signal
import socket
import sys
import unittest
from concurrent.futures import ThreadPoolExecutor

from kv import Client

host, port = sys.argv.pop().split(":")
REPLICA = (host, int(port))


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


unittest.main(warnings="ignore")
