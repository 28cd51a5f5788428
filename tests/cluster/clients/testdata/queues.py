"""Tests quartet_queue.py. The argument is the URL of a replica."""
import logging
import os
import signal
import sys
import threading
import time
import unittest
from datetime import timedelta
from unittest import mock

from quartet import Client, QuartetError
from quartet_queue import JobStatus, Queue

URL = sys.argv[1]
NO_JOBS = {"delayed": 0, "waiting": 0, "running": 0, "failed": 0}

logging.disable()


def until(is_done):
    end = time.monotonic() + 30
    while not is_done():
        assert time.monotonic() < end, "waited in vain"
        time.sleep(0.01)


class Queues(unittest.TestCase):
    def setUp(self):
        self.name = self.id().rpartition(".")[2]
        self.kv = Client(URL, "ledger")
        self.addCleanup(self.kv.close)
        self.queue = Queue(self.kv, self.name)
        self.give_back = [{"op": "increment", "key": self.name, "by": -1}]

    def work(self, handle, **options):
        """Starts a worker with a client of its own, and returns that client."""
        kv, stop = Client(URL, "ledger"), threading.Event()
        thread = threading.Thread(target=lambda: Queue(kv, self.name).work(handle, stop=stop, **options))
        thread.start()
        for cleanup in (kv.close, thread.join, stop.set):
            self.addCleanup(cleanup)
        return kv

    def is_empty(self):
        return self.kv.count(f"queues/{self.name}/") == 0

    def test_jobs_run_in_order_whatever_the_handler_returns_and_leave_nothing(self):
        self.queue.add("late", delay=timedelta(hours=1), id="late")
        data = [0, None, "é" + chr(0xD83D), {"n": 2**70}]
        for each in data:
            self.queue.add(each, delay=-5)
        self.assertEqual(self.queue.counts(), {**NO_JOBS, "delayed": 1, "waiting": 4})
        self.assertFalse(self.queue.add("again", id="late"))
        self.assertEqual(self.queue.get("late"), JobStatus("late", "delayed", "late", 0, None))
        self.assertEqual([self.queue.cancel("late"), self.queue.cancel("late")], [True, False])
        seen = []
        self.work(lambda job: [seen.append(job.data)])
        until(self.is_empty)
        self.assertEqual(seen, data)

    def test_a_failing_job_is_set_aside_and_given_up_once(self):
        self.queue.add(1, id="a", give_up_then=self.give_back)
        attempts = []

        def handle(job):
            attempts.append(job.attempt)
            job.end_with(then=self.give_back)
            sys.exit("no such address")

        self.work(handle, attempts=2, backoff=0.01)
        until(lambda: self.queue.counts()["failed"])
        self.assertEqual(list(self.queue.failed()), [JobStatus("a", "failed", 1, 2, "SystemExit: no such address")])
        self.assertTrue(self.queue.retry("a"))
        until(lambda: len(attempts) == 4 and self.queue.counts()["failed"])
        self.assertTrue(self.queue.cancel("a"))
        self.assertEqual([attempts, self.kv.get(self.name), self.is_empty()], [[1, 2, 1, 2], "-1", True])

    def test_an_ending_is_dropped_if_its_condition_fails_and_sets_its_job_aside_if_it_is_refused(self):
        self.kv.put(self.name, "text")
        self.queue.add([{"key": self.name, "absent": True}])
        self.queue.add([], id="refused")
        self.work(lambda job: job.end_with(if_=job.data, then=self.give_back))
        until(lambda: self.queue.counts() == {**NO_JOBS, "failed": 1})
        self.assertIn("its ending was refused", self.queue.get("refused").error)

    def test_a_job_is_set_aside_at_once_if_its_ending_is_invalid_or_a_cancel_cannot_give_it_up(self):
        self.kv.put(self.name, "text")
        self.queue.add(1, id="cancelled", give_up_then=self.give_back)
        self.assertRaisesRegex(QuartetError, "the job is set aside", self.queue.cancel, "cancelled")
        self.queue.add("я" * 200_000)
        self.work(lambda job: job.end_with(then=self.give_back * 2), backoff=3600)
        until(lambda: self.queue.counts() == {**NO_JOBS, "failed": 2})
        self.assertTrue(self.queue.cancel("cancelled"))

    def test_a_long_job_keeps_its_claim_until_its_worker_dies_or_it_is_cancelled(self):
        self.queue.add(1, id="a", give_up_then=self.give_back)
        started, ended = [], []

        def handle(job):
            started.append(job.attempt)
            until(lambda: job.lost)
            ended.append(job.attempt)

        first = self.work(handle, ttl=1, backoff=0)
        until(lambda: started)
        self.work(handle, ttl=1, backoff=0)
        time.sleep(1.5)
        first.close()
        until(lambda: len(started) >= 2)
        self.assertTrue(self.queue.cancel("a"))
        until(lambda: ended == started)
        self.assertEqual([self.kv.get(self.name), self.is_empty()], ["-1", True])

    def test_a_wrong_clock_and_keys_that_are_no_jobs_change_nothing(self):
        for key in ["due/", "due/-5/x", "due/0000000000000001/none", "due/0000000000000002/bad", "job/bad"]:
            self.kv.put(f"queues/{self.name}/{key}", "?")
        now = time.time
        with mock.patch("time.time", lambda: now() + 3600):
            Queue(Client(URL, "ledger"), self.name).add(1)
        seen = []
        self.work(lambda job: seen.append(job.data))
        until(lambda: seen)
        self.assertEqual([job.id for job in self.queue.failed()], ["bad", "none"])

    def test_ctrl_c_lets_running_jobs_finish(self):
        for data in range(2):
            self.queue.add(data)

        def handle(job):
            os.kill(os.getpid(), signal.SIGINT)
            time.sleep(0.3)

        with self.assertRaises(KeyboardInterrupt):
            self.queue.work(handle)
        self.assertEqual(self.queue.counts(), {**NO_JOBS, "waiting": 1})

    def test_what_a_queue_cannot_use_is_refused_before_anything_is_stored(self):
        async def asynchronous(job):
            pass

        for call in [lambda: self.queue.add(object()), lambda: self.queue.add(1, id=""),
                     lambda: self.queue.add(1, delay="soon"), lambda: self.queue.add(1, give_up_then=[{"op": "incr"}]),
                     lambda: self.queue.add(1, give_up_if=[{"key": "k", "exists": False}]),
                     lambda: self.queue.work(print, concurrency=0), lambda: self.queue.work(asynchronous)]:
            self.assertRaises((TypeError, ValueError), call)
        self.assertTrue(self.is_empty())
        with self.assertRaisesRegex(QuartetError, "strong"):
            Queue(Client(URL, "main"), self.name).work(print)


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], *sys.argv[2:]], warnings="ignore")
