"""A client for quartet, over HTTP. It needs Python 3.9 or later, and only the standard library.

Copy this file into your project. `quartet help python` explains it.

    with Client(["http://127.0.0.1:8411", "http://127.0.0.1:8412"], keyspace="ledger") as kv:
        kv.put("greeting", "hello")
        print(kv.get("greeting"))
"""
from __future__ import annotations

import itertools
import json
import math
import os
import re
import socket
import ssl
import threading
import time
import uuid
import warnings
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from http.client import BadStatusLine, HTTPConnection, HTTPException, HTTPResponse, HTTPSConnection
from typing import Any, Callable, Generator, Iterable, Iterator, NamedTuple, Union
from urllib.parse import quote, urlencode, urlsplit

Key = Union[str, int]  # an integer in a keyspace with byte keys
Duration = Union[float, str]  # seconds, or text with a unit, such as "30m"
Json = dict[str, Any]

# The errors after which another attempt, at another replica, may succeed.
_TEMPORARY = {"unavailable", "no_leader", "overloaded", "disk_full", "memory_full", "clock_skew", "timeout",
              "connection_lost"}
_CLOSED = {"code": "closed", "message": "the client is closed", "definite": True}


class QuartetError(Exception):
    """A call has failed. Decide by `code`. Unless this is an `OutcomeUnknown`, the call had no effect."""

    def __init__(self, failure: Json) -> None:
        super().__init__(failure)
        self.failure = failure
        self.code: str = failure["code"]
        self.definite: bool = failure["definite"]

    def __str__(self) -> str:
        return f"{self.code}: {self.failure['message']}"


class OutcomeUnknown(QuartetError):
    """The write may have happened, or may still happen."""


class LockHeld(QuartetError):
    """Others have held the lock for as long as the caller was willing to wait."""


class LockLost(QuartetError):
    """The lock has expired or was deleted before its block ended, so somebody else may have held it."""


@dataclass(frozen=True)
class Entry:
    """A key and its values: none if the key is missing, and several, newest first, if it has siblings."""

    key: Key
    values: list[str]
    version: int | None
    context: str | None  # from `read`; a put or delete with this context replaces all `values`
    maybe_stale: bool  # from `read`; the values may be older than this thread's own writes

    @property
    def value(self) -> str | None:
        """The value; None if the key is missing. Raises `conflict` if there are several."""
        if len(self.values) > 1:
            message = f"key {self.key!r} has {len(self.values)} siblings; use the values and the context of read()"
            raise QuartetError(_failure("conflict", message))
        return self.values[0] if self.values else None

    @property
    def condition(self) -> Json:
        """The condition for a transaction that the key has not changed since."""
        return {"key": self.key, "version": self.version} if self.values else {"key": self.key, "absent": True}


@dataclass(frozen=True)
class Change(Entry):
    """The new state of a key, which has no value if it was deleted or has expired."""

    cursor: str  # once this change is handled, a watch can resume with `after=cursor`


class TxnResult(NamedTuple):
    """Whether all conditions held, which also makes the result true, and a result for each operation."""

    succeeded: bool
    results: list[Json]

    def __bool__(self) -> bool:
        return self.succeeded


class Client:
    """A client for one keyspace. Threads may share it, and other processes may inherit it or get a copy.

    `urls` are the HTTP addresses of the replicas. `token` is a token or the cluster's secret, and `ca_file` has
    the output of `quartet client certificate`. A call gives up after about `timeout` seconds.
    """

    def __init__(self, urls: str | Iterable[str], keyspace: str, *, token: str | None = None,
                 ca_file: str | os.PathLike[str] | None = None, timeout: float = 10) -> None:
        self.urls = (urls,) if isinstance(urls, str) else tuple(urls)
        self.keyspace = keyspace
        self.timeout = timeout
        self._root = f"/v1/keyspaces/{quote(keyspace, safe='')}"
        self._headers = {"Content-Type": b"application/json"}
        if token:
            self._headers["Authorization"] = f"Bearer {token.strip()}".encode()
        self._ca_file = ca_file
        if not self.urls or not timeout > 0:
            raise ValueError("a client needs at least one URL, and a timeout above 0")
        for url in self.urls:
            _check_url(url, (token or "").strip())
        self._url = self.urls[0]  # the replica that the next call asks first
        self._last_session = ""
        self._start()

    def _start(self) -> None:
        """Makes the attributes that a copy of the client must not share."""
        uses_tls = any(urlsplit(url).scheme == "https" for url in self.urls)
        self._tls = ssl.create_default_context(cafile=self._ca_file) if uses_tls else None
        self._idle: dict[tuple[int, str], list[HTTPConnection]] = {}  # by process and replica
        self._busy: dict[socket.socket, int] = {}  # the sockets of calls in progress, with their processes
        self._thread = threading.local()
        self._registered: _Name | None = None
        self._closed = False

    def __getstate__(self) -> Json:
        own = dict.fromkeys(["_tls", "_idle", "_busy", "_thread", "_registered"])
        return {**vars(self), **own, "_last_session": self.session}

    def __setstate__(self, state: Json) -> None:
        vars(self).update(state)
        self._start()

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def close(self) -> None:
        """Ends all calls and watches. A lock that is held stays so until its block ends."""
        self._closed = True
        idle, self._idle = self._idle, {}
        for connection in itertools.chain(*idle.values()):
            connection.close()
        for sock, process in self._busy.copy().items():
            if process == os.getpid():
                with suppress(OSError):
                    socket.socket.shutdown(sock, socket.SHUT_RDWR)  # also beneath TLS

    @property
    def session(self) -> str:
        """The token that lets this thread read its own writes. A new thread continues the one used last."""
        return str(getattr(self._thread, "session", self._last_session))

    @session.setter
    def session(self, token: str) -> None:
        self._thread.session = self._last_session = token

    def get(self, key: Key, *, level: str | None = None) -> str | None:
        """Returns the value of a key; None if it is missing. Raises `conflict` if it has siblings."""
        return self.read(key, level=level).value

    def read(self, key: Key, *, level: str | None = None) -> Entry:
        """Like `get`, but returns the whole entry, also for a missing key."""
        answer = self._call("GET", self._key_path(key, level))
        return Entry(key, *_state_of(answer))

    def put(self, key: Key, value: str, *, ttl: Duration | None = None, level: str | None = None,
            context: str | None = None) -> None:
        """Stores text, which expires after `ttl`. With siblings, it replaces only the values that `context` names."""
        if context is None and self._register().is_strong:
            self.txn(then=[{"op": "put", "key": _checked(key), "value": _text(value), "ttl": ttl}], level=level)
        else:
            fields = {"value": _text(value), "ttl": _duration(ttl)}
            self._call("PUT", self._key_path(key, level, context), fields, writes=True, repeats=False)

    def delete(self, key: Key, *, level: str | None = None, context: str | None = None) -> None:
        """Deletes a key, which need not exist. With siblings and a `context`, deletes only the values that it names."""
        if context is None and self._register().is_strong:
            self.txn(then=[{"op": "delete", "key": _checked(key)}], level=level)
        else:
            # Read the context first, because without it a keyspace with siblings would delete nothing.
            context = context or self.read(key, level=level).context
            self._call("DELETE", self._key_path(key, level, context), writes=True, repeats=False)

    def compare_and_set(self, key: Key, expected: str | None, value: str | None, *,
                        ttl: Duration | None = None) -> bool:
        """Writes `value` only if the key has the value `expected`. For both, None stands for a missing key."""
        condition: Json = {"absent": True} if expected is None else {"value": _text(expected)}
        write = {"op": "delete"} if value is None else {"op": "put", "value": _text(value)}
        then = [{**write, "key": _checked(key), "ttl": ttl}]
        return self.txn(if_=[{"key": key, **condition}], then=then).succeeded

    def increment(self, key: Key, by: int = 1) -> int:
        """Adds `by` to the integer that a key holds, and returns the sum. A missing key counts as 0."""
        return int(self.txn(then=[{"op": "increment", "key": _checked(key), "by": by}]).results[0]["value"])

    def txn(self, *, if_: Iterable[Json] = (), then: Iterable[Json] = (), else_: Iterable[Json] = (),
            level: str | None = None) -> TxnResult:
        """Runs the operations of `then` if all conditions of `if_` hold, or else those of `else_`, in one step."""
        then, else_ = list(map(_operation, then)), list(map(_operation, else_))
        body: Json = {"if": list(if_), "then": then, "else": else_, "level": level, "session": self.session}
        if all(operation.get("op") == "get" for operation in then + else_):
            answer = self._call("POST", "/txn", body)
        else:
            with self._register().numbered() as once:
                answer = self._call("POST", "/txn", {**body, "once": once}, writes=True)
        return TxnResult(answer["succeeded"], answer["results"])

    def scan(self, prefix: str = "", *, level: str | None = None) -> Iterator[Entry]:
        """Yields the keys that start with `prefix`, in order. Keys that are written meanwhile may be missed."""
        query = {"prefix": _text(prefix) or None, "values": "true", "level": level}
        page: Json = {"more": True}
        while page["more"]:
            page = self._call("GET", _path("/keys", after=page.get("last"), **query))
            for entry in page["entries"]:
                yield Entry(entry["key"], *_state_of(entry))

    def watch(self, prefix: str = "", *, key: Key | None = None, after: str | None = None,
              on_reset: Callable[[], object] | None = None) -> Generator[Change, None, None]:
        """Yields the changes of `key`, or of the keys that start with `prefix`, from this call on.

        `after` resumes from the cursor of a change, and "0" begins with the current values. A watch that may have
        missed changes starts over: it calls `on_reset`, or else warns, and then yields the current values.
        """
        query = {"prefix": _text(prefix) or None, "key": key}
        events = self._events(query, after)
        # Connect now, and not in the first turn of the caller's loop, which would miss the changes until then.
        begin: str = next(events)["next"]

        def changes(cursor: str) -> Generator[Change, None, None]:
            expects_reset = cursor == "0"
            with closing(events):
                for event in events:
                    if event.get("reset"):
                        if on_reset is not None:
                            on_reset()
                        elif not expects_reset:
                            warnings.warn("the watch starts over, and may have missed deletes", stacklevel=2)
                        cursor, expects_reset = "0", False
                    # Only the last change gets the event's cursor, so that a resumed watch skips no other one.
                    for change in event["changes"][:-1]:
                        yield Change(change["key"], *_state_of(change), cursor)
                    cursor = event["next"]
                    for change in event["changes"][-1:]:
                        yield Change(change["key"], *_state_of(change), cursor)

        return changes(begin)

    @contextmanager
    def lock(self, name: str, *, ttl: Duration = 10, wait: float | None = None) -> Iterator[Lock]:
        """Holds a lock during a `with` block. Raises `LockHeld` if others still hold it after `wait` seconds.

        The lock is renewed in the background, and expires `ttl` after the last renewal. If it was lost,
        the end of the block raises `LockLost`.
        """
        deadline = math.inf if wait is None else time.monotonic() + wait
        lock = self._acquire(f"/locks/{quote(name, safe='')}", ttl, deadline)
        process, done = os.getpid(), threading.Event()
        try:
            threading.Thread(target=lock._keep, args=(done,), daemon=True).start()
            yield lock
        finally:
            done.set()
            # Release only in the process that took the lock, because a forked child may leave the block too.
            if os.getpid() == process:
                lock._release()
        if lock._lost:
            raise LockLost(_failure("lock_lost", f"the lock {name!r} was lost before its block ended"))

    def _acquire(self, path: str, ttl: Duration, deadline: float) -> Lock:
        """Waits for a lock. After a lost answer, it waits for the lock of that answer to expire."""
        body = {"ttl": _duration(ttl)}
        wait = 0.0
        while True:
            asked = _clocks()
            try:
                if wait == 0:
                    grant = self._call("POST", f"{path}/acquire", body)
                else:
                    waiting = {**body, "wait": _duration(wait)}
                    grant = self._attempt(self._url, "POST", f"{path}/acquire", waiting, wait + self.timeout / 4)
                    # Ask again without waiting, because that fails over, and raises if the cluster is down.
                    wait = 0
                    if "code" in grant:
                        continue
                lock = Lock(self, path, grant, asked)
                # Renew a lock that has arrived late, because its time counts from the request.
                if lock._age() >= lock._ttl / 3:
                    lock._renew(lock._ttl)
                return lock
            except QuartetError as error:
                if error.code != "conflict":
                    raise
                wait = min(deadline - time.monotonic(), 60)  # the longest wait that a replica allows
                if wait <= 0:
                    raise LockHeld(error.failure) from None

    def _key_path(self, key: Key, level: str | None, context: str | None = None) -> str:
        return _path("/keys", key=_checked(key), level=level, context=context, session=self.session)

    def _register(self) -> _Name:
        """Returns the name of this process. Each client registers it once, and so learns the keyspace's mode."""
        name = _Name.of(self)
        if self._registered is not name and not name.open:
            try:
                self._call("POST", "/register", {"client": name.text})
                name.is_strong = True
            except QuartetError as error:
                if error.code != "malformed_request":
                    raise
                name.is_strong = False
            self._registered = name
        return name

    def _call(self, method: str, path: str, body: Json | None = None, *, writes: bool = False,
              repeats: bool = True, lock_time: float | None = None) -> Json:
        """Asks one replica after the other. Unless `repeats`, it stops at a write whose outcome is unknown.

        A request for a lock that is held has at most `lock_time` seconds, and is sent even after `close`.
        """
        timeout = min(self.timeout, lock_time or math.inf)
        deadline = time.monotonic() + timeout
        url, is_unknown = self._url, False
        outlives_close = lock_time is not None
        while True:
            # Leave time for other replicas, unless nothing can follow an attempt that gets no answer.
            limit = min(max(deadline - time.monotonic(), 0.05), max(timeout / 4, 1) if repeats else timeout)
            is_closed = self._closed and not outlives_close
            answer = _CLOSED if is_closed else self._attempt(url, method, path, body, limit, outlives_close)
            if "session" in answer:
                self.session = answer["session"]
            if answer.get("code") in (None, "not_found"):
                return answer
            is_unknown |= writes and not answer["definite"]
            if _is_temporary(answer):
                url = self._url = self._after(url)
            may_repeat = _is_temporary(answer) and (repeats or not is_unknown)
            if not may_repeat or time.monotonic() + 0.1 >= deadline:
                raise (OutcomeUnknown if is_unknown else QuartetError)({**answer, "definite": not is_unknown})
            time.sleep(0.05)

    def _after(self, url: str) -> str:
        return self.urls[(self.urls.index(url) + 1) % len(self.urls)]

    def _attempt(self, url: str, method: str, path: str, body: Json | None, limit: float,
                 outlives_close: bool = False) -> Json:
        """Asks one replica, and waits up to `limit` seconds. Returns its answer, or a failure, which has a `code`."""
        try:
            request = self._request(url, method, self._root + path, body, limit, outlives_close)
            with request as response, _network(url, limit):
                return _parse(url, response)
        except QuartetError as error:
            return error.failure

    def _events(self, query: Json, after: str | None) -> Generator[Json, None, None]:
        """Yields the events of a watch. Once it has begun, it outlasts any outage."""
        url, deadline = self._url, time.monotonic() + self.timeout
        while not self._closed:
            has_served = False
            try:
                for event in self._stream(url, _path("/watch", after=after, **query)):
                    after, deadline, has_served = event["next"], math.inf, True
                    yield event
                    # Leave a replica that is cut off only for one that is not, because a move may cause a reset.
                    others = (each for each in self.urls if each != url)
                    if self._closed or (event.get("maybe_stale") and any(map(self._has_majority, others))):
                        break
            except QuartetError as error:
                if not _is_temporary(error.failure) or time.monotonic() > deadline:
                    raise QuartetError({**error.failure, "definite": True}) from None
                # Stay with a healthy replica, which may have ended the stream only because the program was slow.
                if has_served and not self._closed and self._has_majority(url):
                    continue
            url = self._after(url)
            time.sleep(0.1)
        if deadline != math.inf:
            raise QuartetError(_CLOSED)

    def _stream(self, url: str, path: str) -> Iterator[Json]:
        """Yields the events of one replica, which sends one at least every four seconds."""
        limit = 4 + self.timeout / 4
        with self._request(url, "GET", self._root + path, None, limit) as response:
            while True:
                with _network(url, limit):
                    if response.status != 200:
                        raise QuartetError(_parse(url, response))
                    line = response.readline()
                if not line.endswith(b"\n"):
                    raise QuartetError(_failure("connection_lost", f"{url}: the stream has ended"))
                if line.startswith(b"data: "):
                    event = json.loads(line[6:])
                    if "error" in event:
                        raise QuartetError(event["error"])
                    yield event

    def _has_majority(self, url: str) -> bool:
        with suppress(QuartetError), self._request(url, "GET", "/readyz/majority", None, 1) as response:
            return response.status == 200
        return False

    @contextmanager
    def _request(self, url: str, method: str, path: str, body: Json | None, limit: float,
                 outlives_close: bool = False) -> Iterator[HTTPResponse]:
        """Sends a request. A failure to send is definite, because a replica runs only a complete request."""
        data = None if body is None else json.dumps(_present(body), ensure_ascii=False, allow_nan=False).encode()
        idle = self._idle.setdefault((os.getpid(), url), [])
        connection: Any = _take_open(idle)
        parts = urlsplit(url)
        sock: Any = None
        is_reusable = False
        try:
            if connection is None:
                host, is_tls = parts.netloc, parts.scheme == "https"
                connection = HTTPSConnection(host, context=self._tls) if is_tls else HTTPConnection(host)
                connection.timeout = min(limit, max(self.timeout / 4, 1))
                with _network(url, connection.timeout, definite=True):
                    connection.connect()
            sock = connection.sock
            self._busy[sock] = os.getpid()
            # Check for a `close` now, because one that came before the line above has not shut this socket down.
            if self._closed and not outlives_close:
                raise QuartetError(_failure("connection_lost", f"{url}: the client is closed"))
            with _network(url, limit, definite=True):
                sock.settimeout(limit)
                connection.request(method, parts.path.rstrip("/") + path, data, self._headers)
            with _network(url, limit):
                response = connection.getresponse()
            with response:
                yield response
                # Reuse a connection only after its whole answer. Otherwise the next call could get this one's.
                is_reusable = response.isclosed() and not response.will_close and not self._closed
        finally:
            self._busy.pop(sock, None)
            if is_reusable:
                idle.append(connection)
            elif connection is not None:
                connection.close()


class Lock:
    """A lock that this process holds.

    `fencing` grows with each new holder, so that other systems can refuse an earlier one. `condition` belongs in
    the `if_` of a transaction, which then writes only while the lock is held.
    """

    def __init__(self, client: Client, path: str, grant: Json, asked: tuple[float, float]) -> None:
        self.fencing: int = grant["fencing"]
        self.condition: Json = {"key": grant["key"], "exists": True}
        self._client = client
        self._path = path
        self._holder = {"holder": grant["holder"]}
        self._ttl: float = grant["ttl_ms"] / 1000
        self._renewed = asked
        self._lost = False

    @property
    def lost(self) -> bool:
        """Whether the lock may have expired. Long work should check this, because nothing interrupts it."""
        if self._age() >= self._ttl:
            self._lost = True
        return self._lost

    def _age(self) -> float:
        return max(now - then for now, then in zip(_clocks(), self._renewed))

    def _renew(self, time_left: float) -> None:
        asked = _clocks()
        self._client._call("POST", f"{self._path}/renew", self._holder, lock_time=time_left)
        self._renewed = asked

    def _keep(self, done: threading.Event) -> None:
        """Renews the lock after each third of its time, and tries again until that time is over."""
        while not done.wait(max(self._ttl / 3 - self._age(), 0.02)) and not self.lost:
            try:
                self._renew(max(self._ttl - self._age(), 0.05))
            except QuartetError as error:
                if error.code == "conflict" and not done.is_set():
                    self._lost = True

    def _release(self) -> None:
        """Releases the lock, or else leaves it to expire."""
        lost = self.lost
        try:
            self._client._call("POST", f"{self._path}/release", self._holder, writes=True, lock_time=self._ttl)
        except QuartetError as error:
            # A conflict after an attempt without an answer proves nothing, because that attempt may have released it.
            lost |= error.code == "conflict" and error.definite
        self._lost, self._ttl = lost, math.inf


class _Name:
    """The name under which a process numbers its strong writes, so that a repeated write takes effect only once.

    All clients of a process share it, because a keyspace remembers only 4096 names.
    """

    by_cluster: dict[tuple[int, tuple[str, ...], str], _Name] = {}

    def __init__(self) -> None:
        self.text = uuid.uuid4().hex
        self.used = time.monotonic()
        self.is_usable = True
        self.is_strong = False  # whether the keyspace has accepted the name
        self.sequences = itertools.count()
        self.open: set[int] = set()
        self.mutex = threading.RLock()  # reentrant, because a signal handler may write too

    @classmethod
    def of(cls, client: Client) -> _Name:
        """The present name. It is replaced after a minute without a strong write, in which the keyspace may
        have forgotten it."""
        cluster = (os.getpid(), client.urls, client.keyspace)
        name = cls.by_cluster.get(cluster)
        if name is not None and (not name.is_usable or time.monotonic() - name.used > 60):
            cls.by_cluster.pop(cluster, None)
        return cls.by_cluster.get(cluster) or cls.by_cluster.setdefault(cluster, cls())

    @contextmanager
    def numbered(self) -> Iterator[Json]:
        """The `once` of a write, whose number is open until the block ends."""
        sequence = -1
        try:
            with self.mutex:
                sequence = next(self.sequences)
                self.open.add(sequence)
                acked_below = min(self.open)
            # Give later writes a new name, because the keyspace keeps only 4096 outcomes under one.
            if sequence - acked_below > 4000:
                self.is_usable = False
            yield {"client": self.text, "sequence": sequence, "acked_below": acked_below}
            self.used = time.monotonic()
        except QuartetError as error:
            if error.code == "session_expired":
                self.is_usable = False
            raise
        finally:
            with self.mutex:
                self.open.discard(sequence)


@contextmanager
def _network(url: str, limit: float, *, definite: bool = False) -> Iterator[None]:
    """Turns the errors of a socket whose timeout is `limit` into `connection_lost`."""
    timeout_at = time.monotonic() + limit - 0.02
    try:
        yield
    except (OSError, HTTPException) as error:
        # Let the program's own time limit pass, which a signal handler may raise.
        if isinstance(error, TimeoutError) and error.errno is None and time.monotonic() < timeout_at:
            raise
        reason = "this is not the HTTP address of a replica" if type(error) is BadStatusLine else error
        advice = "; check ca_file" if isinstance(error, ssl.SSLCertVerificationError) else ""
        raise QuartetError(_failure("connection_lost", f"{url}: {reason}{advice}", definite)) from error


def _take_open(idle: list[HTTPConnection]) -> HTTPConnection | None:
    """Takes a connection that the replica has not closed. On a closed one, a write's outcome would be unknown."""
    while True:
        try:
            connection = idle.pop()
            sock: Any = connection.sock
            sock.setblocking(False)
            sock.recv(1)
        except IndexError:
            return None
        except (BlockingIOError, ssl.SSLWantReadError):
            return connection
        except (ConnectionError, ssl.SSLError):
            pass
        connection.close()


def _parse(url: str, response: HTTPResponse) -> Json:
    """Reads an answer or a failure. The answer of a proxy, or of another program, says nothing about a write."""
    with suppress(ValueError, KeyError, TypeError):
        answer = json.loads(response.read())
        return {**answer} if response.status == 200 else {"definite": answer["error"]["definite"], **answer["error"]}
    code = "connection_lost" if response.status >= 500 else "internal"
    return _failure(code, f"{url}: the answer {response.status} {response.reason} is not that of a replica", False)


def _check_url(url: str, token: str) -> None:
    parts = urlsplit(url)
    if parts.scheme not in ("http", "https") or not parts.hostname or parts.username or parts.port == 0:
        raise ValueError(f"{url!r} is not the URL of a replica, such as http://127.0.0.1:8411")
    is_local = re.fullmatch(r"localhost|127(\.\d+){3}|::1", parts.hostname)
    if token.startswith("quartet-token.") and parts.scheme == "http" and not is_local:
        raise ValueError(f"a token is sent to another machine only over https, but the URL is {url}")


def _state_of(answer: Json) -> tuple[list[str], int | None, str | None, bool]:
    values = [each["value"] for each in answer.get("siblings", [answer]) if "value" in each]
    version = answer["version"]["stamp"] if values else None
    return values, version, answer.get("context"), answer.get("maybe_stale", False)


def _failure(code: str, message: str, definite: bool = True) -> Json:
    return {"code": code, "message": message, "definite": definite}


def _is_temporary(failure: Json) -> bool:
    return failure["code"] in _TEMPORARY or failure.get("elsewhere", False)


def _clocks() -> tuple[float, float]:
    """Both clocks, because the monotonic one may stand still while the machine sleeps."""
    return time.monotonic(), time.time()


def _path(path: str, **query: object) -> str:
    return f"{path}?{urlencode(_present(query))}"


def _present(fields: Json) -> Json:
    return {name: value for name, value in fields.items() if value is not None}


def _operation(fields: Json) -> Json:
    return _present({**fields, "ttl": _duration(fields.get("ttl"))})


def _duration(span: Duration | None) -> str | None:
    return span if span is None or isinstance(span, str) else f"{math.ceil(span * 1000)}ms"


def _checked(key: Key) -> Key:
    return key if type(key) is int else _text(key)


def _text(value: object) -> str:
    if not isinstance(value, str):
        raise TypeError(f"keys, prefixes and values are str, but this is {type(value).__name__}")
    return value
