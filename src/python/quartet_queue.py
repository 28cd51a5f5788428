"""A job queue in a strong keyspace of quartet. It needs `quartet.py` of the same release.

Install it with pip, or copy both files into your project. `quartet help recipes` explains it.

    mails = Queue(kv, "mails")
    mails.add({"to": "ann@example.com"}, delay="5m")
    mails.work(lambda job: send_mail(job.data["to"]), concurrency=32)

It shares its queues with `kv.queue` of the JavaScript library. The keys of a queue are:

    queues/NAME/job/ID        a line of JSON with the job's due time and failures, and then its data as JSON
    queues/NAME/due/TIME/ID   empty; the job is delayed or waiting. TIME is in microseconds since 1970
    queues/NAME/running/ID    a token that names the attempt
    queues/NAME/claim/ID      the same token, with a TTL; a running job without it has lost its worker
    queues/NAME/failed/ID     the failures of a job that is set aside

A job has exactly one of the keys `due`, `running` and `failed`. Each transaction tests the one that it removes, so it
happens at most once, however often it is sent.
"""
from __future__ import annotations

import copy
import json
import logging
import math
import random
import re
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Callable, Iterable, Iterator, NamedTuple, TypeVar

import quartet
from quartet import Client, Duration, Entry, Json, QuartetError

_LATEST = "LINEARIZABLE"
_PAGE_MAX = 256
_LISTED_MAX = _PAGE_MAX - 1  # with one more job, which shows whether any is left, a listing fills one page
_CLAIMED_MAX = 32  # a transaction has 128 parts, and the claim of a job has one condition and three operations
_ENDING_PARTS_MAX = 120  # the queue's own transactions have up to eight
_SPREAD_DECAY = 0.95  # the spread shrinks by this factor with each race that the worker wins
_AGAIN = 0.25  # the pause after a request has failed for a reason that may pass
_CHECK_MAX = 3  # a worker looks for the jobs of dead workers, and for jobs that its watch has missed, this often
_BACKOFF_MAX = 3600
_LOST_STRETCH_MAX = 3  # the job of a dead worker waits up to this many backoffs longer than one that has failed
_ERROR_CHARS_MAX = 1000
_GIVING_UP_REFUSED = "the operations for giving up were refused"
# The errors that a transaction gets for what it contains, and so would get again.
_REFUSALS = ("conflict", "malformed_request", "too_large", "unsupported_version")

_Item = TypeVar("_Item")

_log = logging.getLogger(__name__)


class Added(NamedTuple):
    """The id of a job, and whether it was new, which also makes the result true."""

    id: str
    added: bool

    def __bool__(self) -> bool:
        return self.added


class PreparedJob(NamedTuple):
    """What a transaction needs in its `if_` and its `then` to put a job into its queue."""

    id: str
    conditions: list[Json]
    operations: list[Json]


class JobStatus(NamedTuple):
    """A job that is in its queue."""

    id: str
    state: str  # "delayed", "waiting", "running", or "failed" if the job was set aside
    data: Any
    attempts: int  # those that have failed
    error: str | None  # that of the last one


class _Move(NamedTuple):
    """A transaction without `else`."""

    if_: list[Json]
    then: list[Json]

    def plus(self, other: _Move) -> _Move:
        return _Move(self.if_ + other.if_, self.then + other.then)


class _Record(NamedTuple):
    """The value of a job's key. The data stays text too, so that it is stored again exactly as it was."""

    head: Json
    text: str


class Queue:
    """The job queue with this name. Each job runs at least once, about in the order of the jobs' due times."""

    def __init__(self, kv: Client, name: str) -> None:
        if not isinstance(kv, Client):
            raise quartet._wrong_type("kv", kv, "a quartet.Client")
        self._kv = kv
        # Escape slashes. Otherwise the keys of the queue "a/job" would lie among those of "a".
        root = "queues/" + quartet._filled("name", name).replace("%", "%25").replace("/", "%2F")
        self._job, self._due, self._running, self._claim, self._failed = (
            f"{root}/{kind}/" for kind in ("job", "due", "running", "claim", "failed"))
        self._last_micros = 0

    def add(self, data: Any, *, id: str | None = None, delay: Duration = 0, give_up_if: Iterable[Json] = (),
            give_up_then: Iterable[Json] = ()) -> Added:
        """Adds a job whose data is stored as JSON, unless the queue still has a job with this id.

        If the job is set aside or cancelled, and all conditions of `give_up_if` hold, `give_up_then` happens once.
        """
        job = self.prepare(data, id=id, delay=delay, give_up_if=give_up_if, give_up_then=give_up_then)
        return Added(job.id, self._send(_Move(job.conditions, job.operations)))

    def prepare(self, data: Any, *, id: str | None = None, delay: Duration = 0, give_up_if: Iterable[Json] = (),
                give_up_then: Iterable[Json] = ()) -> PreparedJob:
        """Like `add`, for a transaction of your own. Its conditions fail if the id is taken."""
        id = uuid.uuid4().hex if id is None else quartet._filled("id", id)
        record = _Record(self._new_head(delay, give_up_if, give_up_then), _json_text(data))
        conditions = [{"key": prefix + id, "absent": True} for prefix in (self._job, self._failed)]
        return PreparedJob(id, conditions, self._enqueue(id, record).then)

    def work(self, handle: Callable[[Job], object], *, concurrency: int = 1, attempts: int = 5, backoff: Duration = 1,
             ttl: Duration = 10, stop: threading.Event | None = None) -> None:
        """Runs `concurrency` jobs in threads, until `stop` is set, Ctrl-C is pressed or the client is closed.

        A job has succeeded if `handle` returns. Otherwise it is tried again after `backoff`, which doubles up to an
        hour, and is set aside after `attempts`. A claim outlasts its worker by `ttl`. The call ends once its running
        jobs have. It outlasts any outage, and raises only a lasting error.
        """
        if stop is not None and not callable(getattr(stop, "is_set", None)):
            raise quartet._wrong_type("stop", stop, "a threading.Event")
        _Worker(self, quartet._function("handle", handle),
                concurrency=quartet._integer("concurrency", concurrency, least=1),
                attempts=quartet._integer("attempts", attempts, least=1),
                backoff=_span("backoff", backoff),
                ttl=quartet._seconds("ttl", ttl, 0.1, quartet._DAY)).run(stop)

    def get(self, id: str) -> JobStatus | None:
        """Reads a job; None if it has finished, was cancelled, or was never added."""
        job, running, failed = self._read(id)
        if job.value is None and failed.value is None:
            return None
        head, text = _parse_record(job.value) or _Record({"due": 0, "attempts": 0}, "")
        if failed.value is not None:
            state, head = "failed", _parse_failures(failed.value) or {"attempts": 0}
        elif running.value is not None:
            state = "running"
        else:
            state = "waiting" if head["due"] <= self._now_micros() else "delayed"
        return JobStatus(id, state, _parse_json(text), head["attempts"], head.get("error"))

    def cancel(self, id: str) -> bool:
        """Deletes a job in any state, and gives it up unless it was set aside before. False if there is none.

        If the operations for giving up are refused for good, the job is set aside instead, and the call raises.
        """
        while True:
            job, running, failed = self._read(id)
            if job.value is None and failed.value is None:
                return False
            record = _parse_record(job.value)
            due_keys = [] if record is None else [self._due_key(id, record.head["due"])]
            stop = _Move([job.condition, running.condition, failed.condition],
                         _deletes(self._running + id, self._claim + id, *due_keys))
            removal = stop.plus(_Move([], _deletes(self._job + id, self._failed + id)))
            ending = _give_up_of(record) if record and failed.value is None else None
            try:
                if self._send_with(removal, ending):
                    return True
            except QuartetError as refusal:
                if record is None or ending is None or refusal.code not in _REFUSALS:
                    raise
                error = f"it was cancelled; {_GIVING_UP_REFUSED}: {refusal.failure['message']}"
                if self._send(stop.plus(self._set_aside(id, record.head["attempts"], error))):
                    raise QuartetError({**refusal.failure, "message": f"the job is set aside: {error}"}) from None

    def retry(self, id: str, *, delay: Duration = 0, give_up_if: Iterable[Json] = (),
              give_up_then: Iterable[Json] = ()) -> bool:
        """Gives a job that was set aside all its attempts again, and a new way to give up. False if there is none."""
        job = self.prepare_retry(id, delay=delay, give_up_if=give_up_if, give_up_then=give_up_then)
        return job is not None and self._send(_Move(job.conditions, job.operations))

    def prepare_retry(self, id: str, *, delay: Duration = 0, give_up_if: Iterable[Json] = (),
                      give_up_then: Iterable[Json] = ()) -> PreparedJob | None:
        """Like `retry`, for a transaction of your own. None unless the job is set aside."""
        head = self._new_head(delay, give_up_if, give_up_then)
        job, _, failed = self._read(id)
        record = _parse_record(job.value)
        if record is None or failed.value is None:
            return None
        operations = self._enqueue(id, _Record(head, record.text)).then + _deletes(self._failed + id)
        return PreparedJob(id, [job.condition, failed.condition], operations)

    def failed(self) -> Iterator[JobStatus]:
        """Yields the jobs that were set aside, by their ids. They stay until you cancel or retry them."""
        for key in self._kv.keys(self._failed, after=self._failed, level=_LATEST):
            job = self.get(str(key)[len(self._failed):])
            if job is not None and job.state == "failed":
                yield job

    def counts(self) -> dict[str, int]:
        """Counts the jobs in each state. A job that changes its state meanwhile may be missed, or counted twice."""
        kv, bound = self._kv, self._due_key("", self._next_micros())
        return {"delayed": kv.count(self._due, after=bound, level=_LATEST),
                "waiting": kv.count(self._due, before=bound, level=_LATEST),
                "running": kv.count(self._running, level=_LATEST),
                "failed": kv.count(self._failed, level=_LATEST)}

    def _new_head(self, delay: Duration, give_up_if: Iterable[Json], give_up_then: Iterable[Json]) -> Json:
        micros = math.ceil(_span("delay", delay) * 1e6)
        ending = _checked_ending("give_up_if", give_up_if, "give_up_then", give_up_then)
        give_up = {"give_up": {"if": ending.if_, "then": ending.then}} if ending.if_ or ending.then else {}
        return {"due": self._next_micros() + micros, "attempts": 0, **give_up}

    def _read(self, id: str) -> list[Entry]:
        id = quartet._filled("id", id)
        return self._read_all([prefix + id for prefix in (self._job, self._running, self._failed)])

    def _read_all(self, keys: list[str]) -> list[Entry]:
        results = self._kv.batch([{"op": "get", "key": key} for key in keys], level=_LATEST)
        return [Entry(each["key"], [each["value"]], each["version"]["stamp"], None, None, False) if "value" in each
                else Entry(each["key"], [], None, None, None, False) for each in results]

    def _due_key(self, id: str, due: int) -> str:
        return f"{self._due}{due:016}/{id}"

    def _parse_due_key(self, key: quartet.Key) -> tuple[int, str] | None:
        found = re.fullmatch("([0-9]{16})/(.*)", str(key)[len(self._due):], re.DOTALL)
        return (int(found[1]), found[2]) if found else None

    def _enqueue(self, id: str, record: _Record) -> _Move:
        return _Move([], [{"op": "put", "key": self._job + id, "value": f"{_json_text(record.head)}\n{record.text}"},
                          {"op": "put", "key": self._due_key(id, record.head["due"]), "value": ""}])

    def _release(self, id: str, token: str) -> _Move:
        """Ends an attempt. The same transaction must delete the job, enqueue it, or set it aside."""
        return _Move([{"key": self._running + id, "value": token}], _deletes(self._running + id, self._claim + id))

    def _set_aside(self, id: str, attempts: int, error: str) -> _Move:
        failures = json.dumps({"attempts": attempts, "error": error})
        return _Move([], [{"op": "put", "key": self._failed + id, "value": failures}])

    def _send(self, move: _Move) -> bool:
        return self._kv.txn(if_=move.if_, then=move.then).succeeded

    def _send_with(self, move: _Move, ending: _Move | None) -> bool:
        """Makes a move together with an ending, or else alone if a condition of the ending fails."""
        return (ending is not None and self._send(move.plus(ending))) or self._send(move)

    def _now_micros(self) -> int:
        """The replicas' time, because that of this machine may be wrong."""
        self._kv._read_clock()
        return int(quartet._Order.of(self._kv).wall_ms() * 1000)

    def _next_micros(self) -> int:
        """Like `_now_micros`, but greater than the last result, unless the time has gone back by a second."""
        now, last = self._now_micros(), self._last_micros
        self._last_micros = result = last + 1 if last - 1_000_000 < now <= last else now
        return result


class Job:
    """A job, as its handler gets it. `attempt` counts from 1."""

    def __init__(self, id: str, record: _Record, token: str, ttl: float, claimed: tuple[float, float]) -> None:
        self.id = id
        self.data: Any = None
        self.attempt: int = record.head["attempts"] + 1
        self._record = record
        self._token = token
        self._ttl = ttl
        self._renewed = claimed  # when the last successful write of the claim was sent
        self._lost = False
        self._has_returned = False
        self._refusal: str | None = None  # that of the first invalid ending
        self._ending: _Move | None = None

    @property
    def lost(self) -> bool:
        """Whether the claim is lost, or the job was cancelled. This attempt then no longer counts as a success."""
        if quartet._seconds_since(self._renewed) >= self._ttl:
            self._lost = True
        return self._lost

    def end_with(self, *, if_: Iterable[Json] = (), then: Iterable[Json] = ()) -> None:
        """Adds conditions and operations to the transaction that ends the job if the handler returns.

        If a condition fails, the job ends without these operations. If they are invalid or refused, it is set aside.
        """
        if self._has_returned:
            raise RuntimeError("end_with comes too late, because the job's handler has ended")
        try:
            self._ending = _checked_ending("if_", if_, "then", then, self._ending)
        except (TypeError, ValueError) as error:
            self._refusal = self._refusal or _error_text(error)
            raise


class _Worker:
    """One call of `work`.

    Four threads run until it stops: one claims due jobs for all free places, one watches for new jobs and wakes the
    first, one returns the jobs of dead workers, and one renews the claims.
    """

    def __init__(self, queue: Queue, handle: Callable[[Job], object], *, concurrency: int, attempts: int,
                 backoff: float, ttl: float) -> None:
        self._queue = queue
        self._kv = queue._kv
        self._handle = handle
        self._concurrency = concurrency
        self._attempts = attempts
        self._backoff = backoff
        self._ttl = ttl
        self._check = min(_CHECK_MAX, ttl / 2)
        # A place is free again while its job is still being ended, which takes a thread too.
        self._pool = ThreadPoolExecutor(2 * concurrency, "quartet_queue")
        self._jobs: set[Job] = set()
        self._stopped = threading.Event()
        self._ended = threading.Event()  # no job runs any more
        self._wake = threading.Event()  # ends the pause of the thread that claims
        self._idle = threading.Event()  # clear while more jobs are due than the worker can take; it needs no watch then
        self._awaited = math.inf  # that thread waits for a job that is due before this time, or at -inf for a place
        # The worker chooses among this many times as many jobs as it can take. The number grows with each race that it
        # loses, so that workers stop competing for the first jobs.
        self._spread = 1.0
        self._claimed_max = _CLAIMED_MAX  # the most jobs that one transaction claims or renews
        self._failure: BaseException | None = None  # the first lasting error

    def run(self, stop: threading.Event | None) -> None:
        # Give the watch a client of its own, because only `close` ends it. Let renewals leave a silent replica in time.
        watcher, renewer = copy.copy(self._kv), copy.copy(self._kv)
        renewer.timeout = min(renewer.timeout, self._ttl)
        if stop is not None and stop.is_set():
            return
        claiming = self._start(self._claim_and_wait, self._stopped)
        self._start(lambda: self._watch(watcher), self._stopped)
        self._start(self._return_lost_jobs, self._stopped)
        self._start(lambda: self._renew(renewer), self._ended)
        try:
            # Only wait in this thread, so that Ctrl-C interrupts no claim.
            while not (self._stopped.wait(0.1) or self._kv._closed or (stop is not None and stop.is_set())):
                pass
        finally:
            self._stop()
            watcher.close()
            try:
                claiming.join()
                self._pool.shutdown()
            finally:
                self._ended.set()
                renewer.close()
        if self._failure is not None:
            raise self._failure

    def _stop(self) -> None:
        self._stopped.set()
        self._wake.set()

    def _start(self, step: Callable[[], None], end: threading.Event) -> threading.Thread:
        def repeat() -> None:
            while not end.is_set():
                # Pause after a lasting error too, because renewals go on until the running jobs have ended.
                if not self._insist(step, end.is_set):
                    end.wait(_AGAIN)

        thread = threading.Thread(target=repeat, daemon=True)
        thread.start()
        return thread

    def _insist(self, step: Callable[[], object], may_give_up: Callable[[], bool]) -> bool:
        """Repeats a step until it succeeds. False if `may_give_up`, or if a lasting error stops the worker."""
        while True:
            try:
                step()
                return True
            except Exception as error:
                code = error.code if isinstance(error, QuartetError) else None
                may_pass = isinstance(error, QuartetError) and quartet._is_temporary(error.failure)
                if not may_pass and code != "session_expired":
                    self._failure = self._failure or (None if code == "closed" else error)
                    self._stop()
                    return False
            time.sleep(_AGAIN)
            if may_give_up():
                return False

    def _watch(self, kv: Client) -> None:
        if not self._idle.wait(self._check):
            return
        try:
            changes = kv.watch(self._queue._due)
            # Look again, because the watch does not report the jobs that were added before it began.
            self._wake.set()
            for change in changes:
                if not self._idle.is_set():
                    return
                job = self._queue._parse_due_key(change.key) if change.values else None
                if job is not None and job[0] < self._awaited:
                    self._wake.set()
        except QuartetError as error:
            # Begin a new watch if this one has missed changes. With `on_reset` it would list all delayed jobs.
            if error.code != "compacted":
                raise

    def _free(self) -> int:
        jobs = self._jobs.copy()
        busy = sum(not job._has_returned for job in jobs)
        return min(_LISTED_MAX, self._concurrency - busy, 2 * self._concurrency - len(jobs))

    def _claim_and_wait(self) -> None:
        self._wake.clear()
        # Ask for a wake before counting the places, because a job may end in between.
        self._awaited = -math.inf
        wait = self._check
        if self._free() > 0:
            self._awaited = math.inf
            self._awaited = next_due = self._claim_due()
            if next_due > 0:
                self._idle.set()
            else:
                self._idle.clear()
            wait = min(wait, (next_due - self._queue._now_micros()) / 1e6)
        if wait > 0 and not self._stopped.is_set():
            self._wake.wait(wait)

    def _claim_due(self) -> float:
        """Claims and starts due jobs. Returns the time at which there may be more, which is 0 if some are left."""
        # List enough jobs for all places, because more may be free by the time of the answer.
        first = self._first_jobs(min(_LISTED_MAX, max(self._concurrency, int(self._free() * self._spread))) + 1)
        now = self._queue._now_micros()
        due = [job for job in first if job[0] <= now]
        free = self._free()
        begin = random.SystemRandom().randint(0, max(0, min(int(free * self._spread), len(due)) - free))
        chosen = due[begin:begin + free]
        jobs = self._read(chosen)
        if not all([self._claim(part) for part in self._parts_of(jobs) if not self._stopped.is_set()]):
            self._spread = min(_PAGE_MAX, 4 * self._spread)
            return 0
        has_left_some = len(due) > len(chosen)
        self._spread = max(1, self._spread * _SPREAD_DECAY) if has_left_some else 1
        if has_left_some:
            return 0
        return first[len(due)][0] if len(first) > len(due) else math.inf

    def _parts_of(self, jobs: list[_Item]) -> list[list[_Item]]:
        return [jobs[at:at + self._claimed_max] for at in range(0, len(jobs), self._claimed_max)]

    def _first_jobs(self, count: int) -> list[tuple[int, str]]:
        """The due times and ids of the jobs that are due first. Passes over keys that name no job."""
        queue = self._queue
        jobs: list[tuple[int, str]] = []
        after: quartet.Key = queue._due
        limit = count
        while len(jobs) < count:
            page = list(self._kv.keys(queue._due, after=after, limit=limit, level=_LATEST))
            jobs += filter(None, map(queue._parse_due_key, page))
            if len(page) < limit:
                break
            after, limit = page[-1], _PAGE_MAX
        return jobs[:count]

    def _read(self, chosen: list[tuple[int, str]]) -> list[tuple[str, _Record]]:
        """Reads due jobs. If there is no such job, removes its key under `due`, which would stay first for ever."""
        queue = self._queue
        jobs = []
        for (due, id), entry in zip(chosen, queue._read_all([queue._job + id for _, id in chosen])):
            record, due_key = _parse_record(entry.value), queue._due_key(id, due)
            if record is not None and record.head["due"] == due:
                jobs.append((id, record))
            # Write nothing if the key is gone already, which means that another worker has been faster.
            elif self._kv.get(due_key, level=_LATEST) is not None:
                removal = _Move([entry.condition, {"key": due_key, "exists": True}], _deletes(due_key))
                # Leave a notice even if there is no job, because a restore may write the job after this key.
                queue._send(removal if record else removal.plus(self._notice_of_damage(id)))
        return jobs

    def _notice_of_damage(self, id: str) -> _Move:
        return self._queue._set_aside(id, 0, f"the key {self._queue._job + id} held no job")

    def _claim(self, jobs: list[tuple[str, _Record]]) -> bool:
        """Claims all of these jobs and starts them, or none."""
        queue, token = self._queue, uuid.uuid4().hex
        take, retake = _Move([], []), _Move([], [])
        for id, record in jobs:
            due_key, claim = queue._due_key(id, record.head["due"]), self._claim_put(id, token)
            running = {"key": queue._running + id, "value": token}
            take = take.plus(_Move([{"key": due_key, "exists": True}],
                                   [claim, {"op": "put", **running}, *_deletes(due_key)]))
            retake = retake.plus(_Move([running], [claim]))
        sent: list[tuple[float, float]] = []
        is_claimed = False

        def write(move: _Move) -> None:
            nonlocal is_claimed
            is_claimed = False
            sent.append(quartet._clocks())
            try:
                is_claimed = queue._send(move)
            except QuartetError as error:
                if error.code != "too_large" or len(jobs) == 1:
                    raise
                # Claim fewer from now on, because the ids are long, or the cluster has a small `value_bytes_max`.
                self._claimed_max = math.ceil(len(jobs) / 2)

        self._insist(lambda: write(take), self._stopped.is_set)
        # Write the claims again if an attempt without an answer may have taken the jobs, or the answer came late.
        # Otherwise the claims would expire, and each job would lose an attempt without having run.
        is_in_doubt = quartet._seconds_since(sent[-1]) > self._ttl / 2 if is_claimed else len(sent) > 1
        if is_in_doubt:
            self._insist(lambda: write(retake), self._stopped.is_set)
        for id, record in jobs if is_claimed else []:
            job = Job(id, record, token, self._ttl, sent[-1])
            self._jobs.add(job)
            self._pool.submit(self._run_job, job)
        return is_claimed

    def _claim_put(self, id: str, token: str) -> Json:
        return {"op": "put", "key": self._queue._claim + id, "value": token, "ttl": self._ttl}

    def _renew(self, kv: Client) -> None:
        """Renews the claims of which a quarter of the time has passed."""
        def renew(jobs: list[Job]) -> bool:
            sent = quartet._clocks()
            is_renewed = kv.txn(if_=[{"key": self._queue._claim + job.id, "value": job._token} for job in jobs],
                                then=[self._claim_put(job.id, job._token) for job in jobs]).succeeded
            for job in jobs if is_renewed else []:
                job._renewed = sent
            return is_renewed

        for job in self._jobs.copy() if self._kv._closed else []:
            job._lost = True
        # Renew each id once, because a job that was cancelled and added again may run twice for a moment.
        due = list({job.id: job for job in self._jobs.copy()
                    if not job.lost and quartet._seconds_since(job._renewed) >= self._ttl / 4}.values())
        for part in self._parts_of(due):
            if renew(part):
                continue
            claims = self._queue._read_all([self._queue._claim + job.id for job in part])
            for job, claim in zip(part, claims):
                job._lost |= claim.value != job._token
            return
        self._ended.wait(self._ttl / 12)

    def _run_job(self, job: Job) -> None:
        error = None
        try:
            job.data = json.loads(job._record.text)
            quartet._finished("handle", self._handle(job))
        except BaseException as thrown:
            _log.exception("attempt %d of the job %r has failed", job.attempt, job.id)
            error = _error_text(thrown)
        job._has_returned = True
        self._on_free_place()
        release = self._queue._release(job.id, job._token)

        def end() -> None:
            # Do not try again after an invalid ending, because the handler would repeat its work and fail alike.
            if job._refusal is not None:
                self._give_up(job.id, job._record, release, job._refusal)
            elif error is None:
                self._finish(job, release)
            else:
                self._fail(job.id, job._record, release, error)

        # Leave the job to `_return_lost_jobs` if its claim is lost, because the handler may have returned for that.
        if not job.lost:
            self._insist(end, lambda: self._stopped.is_set() and job.lost)
        self._jobs.discard(job)
        self._on_free_place()

    def _on_free_place(self) -> None:
        if self._awaited == -math.inf:
            self._wake.set()

    def _finish(self, job: Job, release: _Move) -> None:
        queue = self._queue
        removal = release.plus(_Move([], _deletes(queue._job + job.id)))
        refusal = _refusal_of(lambda: queue._send_with(removal, job._ending))
        # Do not try the job again, because its work is done.
        if refusal is not None:
            error = f"the handler has returned, but its ending was refused: {refusal}"
            self._give_up(job.id, job._record, release, error)

    def _fail(self, id: str, record: _Record, release: _Move, error: str, stretch: float = 1) -> None:
        """Counts a failed attempt. The backoff is `stretch` times as long as usual."""
        queue, failed = self._queue, record.head["attempts"]
        if failed + 1 >= self._attempts:
            return self._give_up(id, record, release, error)
        backoff = stretch * min(self._backoff * 2 ** min(failed, 32), max(self._backoff, _BACKOFF_MAX))
        head = {**record.head, "due": queue._next_micros() + int(backoff * 1e6), "attempts": failed + 1, "error": error}
        refusal = _refusal_of(lambda: queue._send(release.plus(queue._enqueue(id, _Record(head, record.text)))))
        if refusal is not None:
            self._give_up(id, record, release, f"{error}; the job could not be stored again: {refusal}")

    def _give_up(self, id: str, record: _Record, release: _Move, error: str) -> None:
        queue = self._queue

        def move(text: str) -> _Move:
            return release.plus(queue._set_aside(id, record.head["attempts"] + 1, text))

        refusal = _refusal_of(lambda: queue._send_with(move(error), _give_up_of(record)))
        if refusal is not None:
            queue._send(move(f"{error}; {_GIVING_UP_REFUSED}: {refusal}"))

    def _return_lost_jobs(self) -> None:
        """Counts a failed attempt for each running job whose claim has expired."""
        queue = self._queue
        running = list(self._kv.scan(queue._running, level=_LATEST))
        claims = set(self._kv.keys(queue._claim, level=_LATEST) if running else [])
        for entry in running:
            id = str(entry.key)[len(queue._running):]
            if queue._claim + id in claims or self._stopped.is_set():
                continue
            current, job = queue._read_all([queue._running + id, queue._job + id])
            # Skip a job that has ended between the two listings, which is the usual reason for a missing claim.
            if current.value != entry.value:
                continue
            release = queue._release(id, entry.values[0]).plus(_Move([{"key": queue._claim + id, "absent": True}], []))
            record = _parse_record(job.value)
            if record is not None:
                # Spread the jobs over time, because one may have crashed the worker, and would take the others along.
                stretch = 1 + _LOST_STRETCH_MAX * random.SystemRandom().random()
                self._fail(id, record, release, "the worker has died, or lost its claim", stretch)
            else:
                queue._send(release if job.value is None else release.plus(self._notice_of_damage(id)))
        self._stopped.wait(self._check)


def _span(name: str, span: Duration) -> float:
    """Takes a negative time as none, because it is what remains of a time that has passed."""
    return max(0, quartet._seconds(name, span, -math.inf, quartet._TTL_MAX))


def _checked_ending(if_name: str, if_: Iterable[Json], then_name: str, then: Iterable[Json],
                    earlier: _Move | None = None) -> _Move:
    """Copies an ending, and checks it now. Otherwise a mistake would show only when the job ends."""
    conditions = [quartet._condition(f"{if_name}[{at}]", each) for at, each in enumerate(quartet._list(if_name, if_))]
    operations = quartet._operations(then_name, then, quartet._TXN_FIELDS)
    for at, condition in enumerate(conditions):
        tests = [value for field, value in condition.items() if field not in ("key", "lease_stamp")]
        if "key" not in condition or len(tests) != 1 or tests[0] is False:
            raise ValueError(f"{if_name}[{at}] needs a key and one test, such as 'exists': True or 'absent': True")
    ending = (earlier or _Move([], [])).plus(_Move(quartet._on_wire(conditions), quartet._on_wire(operations)))
    if len(ending.if_) + len(ending.then) > _ENDING_PARTS_MAX:
        raise ValueError(f"an ending takes at most {_ENDING_PARTS_MAX} conditions and operations")
    written = [each["key"] for each in ending.then if each["op"] not in ("get", "delete_range")]
    for key in written:
        if written.count(key) > 1:
            raise ValueError(f"{then_name} writes the key {key!r} twice; write each key once")
    return ending


def _give_up_of(record: _Record) -> _Move | None:
    ending = record.head.get("give_up")
    return None if ending is None else _Move(ending.get("if", []), ending.get("then", []))


def _refusal_of(send: Callable[[], object]) -> str | None:
    """Sends a transaction. Returns why it was refused for good, if it was, and raises any other error."""
    try:
        send()
    except QuartetError as error:
        if error.code not in _REFUSALS:
            raise
        return str(error.failure["message"])
    except (TypeError, ValueError) as error:  # the client has refused a stored operation
        return str(error)
    return None


def _error_text(error: BaseException) -> str:
    try:
        return f"{type(error).__name__}: {error}"[:_ERROR_CHARS_MAX]
    except Exception:
        return type(error).__name__


def _deletes(*keys: str) -> list[Json]:
    return [{"op": "delete", "key": key} for key in keys]


def _is_count(value: object) -> bool:
    return type(value) is int and 0 <= value < 2**53


def _json_text(value: Any) -> str:
    """JSON that escapes only what UTF-8 cannot hold, because an escaped letter takes six bytes."""
    return json.dumps(value, allow_nan=False, ensure_ascii=False).encode("utf-8", "backslashreplace").decode()


def _parse_json(text: str) -> Any:
    try:
        return json.loads(text)
    except (ValueError, RecursionError):
        return None


def _parse_failures(text: str) -> Json | None:
    failures = _parse_json(text)
    return failures if isinstance(failures, dict) and _is_count(failures.get("attempts")) else None


def _parse_record(value: str | None) -> _Record | None:
    """Reads the value of a job's key; None if there is none, or something other than a queue has written it."""
    line, _, text = (value or "").partition("\n")
    head = _parse_failures(line)
    if head is None or not _is_count(head.get("due")) or not isinstance(head.get("give_up", {}), dict):
        return None
    return _Record(head, text)
