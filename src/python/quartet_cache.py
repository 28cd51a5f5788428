"""A cache backend for Django, which keeps its entries in a strong keyspace of quartet. It needs `quartet.py`.

Install it with pip, or copy both files into your project. `quartet help python` explains it.

    CACHES = {"default": {"BACKEND": "quartet_cache.QuartetCache", "LOCATION": ["http://127.0.0.1:8411"]}}
"""
# Django has types only where django-stubs is installed, so mypy needs the `ignore` comments only elsewhere.
# mypy: no-warn-unused-ignores
from __future__ import annotations

import base64
import functools
import hashlib
import itertools
import logging
import pickle
import re
from typing import Any, Iterable, Mapping

from asgiref.sync import sync_to_async  # type: ignore
from django.core.cache.backends.base import DEFAULT_TIMEOUT, BaseCache  # type: ignore
from django.core.exceptions import ImproperlyConfigured  # type: ignore

from quartet import Client, Json, QuartetError

_CLIENT_OPTIONS = ("keyspace", "token", "ca_file", "timeout", "fail_fast")
_CULLING_OPTIONS = ("MAX_ENTRIES", "CULL_FREQUENCY")  # Django defines these only for backends that evict entries
_KEY_BYTES_MAX = 1024
_TTL_MAX = 3650 * 86400
_CLEAR_KEYS_MAX = 1024  # the most keys that `clear` has in memory

_log = logging.getLogger(__name__)


class QuartetCache(BaseCache):  # type: ignore
    """`LOCATION` has the URLs of the replicas, and `OPTIONS` has the other arguments of `quartet.Client`.

    A call that the cluster cannot serve raises `QuartetError`. A value that is too large is not cached.
    """

    def __init__(self, location: str | Iterable[str], params: dict[str, Any]) -> None:
        options = params.get("OPTIONS") or {}
        super().__init__({**params, "OPTIONS": options})
        self.kv = _client_of(location, options)
        self._prefix = f"cache/{self.key_prefix}:"
        # Recognize this cache's keys by their version too, because its prefix "a:" also begins the prefix "a:b:".
        self._plain_key = re.compile(rf"{re.escape(self._prefix)}(-?[0-9]+|{re.escape(str(self.version))}):")
        self._hashed_key = re.compile(rf"{re.escape(self._prefix)}#[0-9a-f]{{64}}")

    def get(self, key: Any, default: Any = None, version: int | None = None) -> Any:
        text = self.kv.get(self._key(key, version))
        return default if text is None else _decode(text)

    def get_many(self, keys: Iterable[Any], version: int | None = None) -> dict[Any, Any]:
        keys = list(keys)
        results = self.kv.batch({"op": "get", "key": self._key(key, version)} for key in keys)
        return {key: _decode(result["value"]) for key, result in zip(keys, results) if "value" in result}

    def has_key(self, key: Any, version: int | None = None) -> bool:
        return self.kv.txn(if_=[{"key": self._key(key, version), "exists": True}]).succeeded

    def set(self, key: Any, value: Any, timeout: Any = DEFAULT_TIMEOUT, version: int | None = None) -> None:
        self._store([self._write(self._key(key, version), value, timeout)])

    def set_many(self, data: Mapping[Any, Any], timeout: Any = DEFAULT_TIMEOUT,
                 version: int | None = None) -> list[Any]:
        """Returns the keys whose values are too large."""
        writes = {key: self._write(self._key(key, version), value, timeout) for key, value in data.items()}
        refused = self._store(list(writes.values()))
        return [key for key, write in writes.items() if write["key"] in refused]

    def _store(self, writes: list[Json]) -> frozenset[str]:
        """Sends writes. Returns the keys whose values are too large, which it has deleted instead."""
        try:
            self.kv.batch(writes)
            return frozenset()
        except QuartetError as error:
            errors = {result["key"]: result["error"] for result in error.results if "error" in result}
            refused = frozenset(key for key, each in errors.items() if each.code == "too_large")
            # Delete the old values, as the backends for memcached do. Otherwise readers would take them for the new.
            self.kv.batch({"op": "delete", "key": key} for key in refused)
            if not refused or len(refused) < len(errors):
                raise
            for each in errors.values():
                _report_too_large(each)
            return refused

    def add(self, key: Any, value: Any, timeout: Any = DEFAULT_TIMEOUT, version: int | None = None) -> bool:
        key = self._key(key, version)
        write = self._write(key, value, timeout)
        try:
            return self.kv.txn(if_=[{"key": key, "absent": True}], then=[write]).succeeded
        except QuartetError as error:
            if error.code != "too_large":
                raise
            # Return False only if the key is taken. Otherwise Django would try 10,000 other keys for a new session.
            if self.kv.txn(if_=[{"key": key, "exists": True}]).succeeded:
                return False
            _report_too_large(error)
            return True

    def touch(self, key: Any, timeout: Any = DEFAULT_TIMEOUT, version: int | None = None) -> bool:
        ttl = self._ttl(timeout)
        if ttl == 0:
            return self.delete(key, version)
        return self.kv.expire(self._key(key, version), ttl)

    def incr(self, key: Any, delta: Any = 1, version: int | None = None) -> Any:
        """Adds `delta` atomically, and keeps the expiry time."""
        stored_key = self._key(key, version)
        missing = ValueError(f"Key '{key}' not found")
        if _is_counter(delta):
            increment = {"op": "increment", "key": stored_key, "by": delta}
            try:
                exists, results = self.kv.txn(if_=[{"key": stored_key, "exists": True}], then=[increment])
                if not exists:
                    raise missing
                return int(results[0]["value"])
            except QuartetError as error:
                if error.code != "conflict":
                    raise

        # Add in Python what a replica cannot, such as a float, a Decimal or a very large integer.
        def add(text: str | None) -> str:
            if text is None:
                raise missing
            return _encode(_decode(text) + delta)

        return _decode(str(self.kv.update(stored_key, add)))

    def delete(self, key: Any, version: int | None = None) -> bool:
        key = self._key(key, version)
        return self.kv.txn(if_=[{"key": key, "exists": True}], then=[{"op": "delete", "key": key}]).succeeded

    def delete_many(self, keys: Iterable[Any], version: int | None = None) -> None:
        self.kv.batch({"op": "delete", "key": self._key(key, version)} for key in keys)

    def clear(self) -> None:
        """Deletes all versions of the entries with this cache's `KEY_PREFIX`. This is not atomic."""
        listed = map(str, self.kv.keys(self._prefix))
        own = (key for key in listed if self._plain_key.match(key) or self._hashed_key.fullmatch(key))
        while keys := list(itertools.islice(own, _CLEAR_KEYS_MAX)):
            self.kv.batch({"op": "delete", "key": key} for key in keys)

    # BaseCache builds the following from single gets and sets, which would lose counts and send a request for each
    # key. Its other async methods call the methods above, or these.

    async def aincr(self, key: Any, delta: Any = 1, version: int | None = None) -> Any:
        return await sync_to_async(self.incr)(key, delta, version)

    async def ahas_key(self, key: Any, version: int | None = None) -> bool:
        return bool(await sync_to_async(self.has_key)(key, version))

    async def aget_many(self, keys: Iterable[Any], version: int | None = None) -> dict[Any, Any]:
        return dict(await sync_to_async(self.get_many)(keys, version))

    async def aset_many(self, data: Mapping[Any, Any], timeout: Any = DEFAULT_TIMEOUT,
                        version: int | None = None) -> list[Any]:
        return list(await sync_to_async(self.set_many)(data, timeout, version))

    async def adelete_many(self, keys: Iterable[Any], version: int | None = None) -> None:
        await sync_to_async(self.delete_many)(keys, version)

    def _key(self, key: Any, version: int | None) -> str:
        """The key in the keyspace. It is a hash if a replica would refuse the key, or `clear` would not find it."""
        made = self.make_key(key, version)
        self.validate_key(made)
        plain = f"cache/{made}"
        encoded = plain.encode(errors="surrogatepass")
        is_accepted = len(encoded) <= _KEY_BYTES_MAX and not re.search("[\ud800-\udfff]", plain)
        if is_accepted and self._plain_key.match(plain):
            return plain
        return f"{self._prefix}#{hashlib.sha256(encoded).hexdigest()}"

    def _ttl(self, timeout: Any) -> float | None:
        """The seconds that an entry lives: 0 if it expires at once, and None if it never does."""
        seconds = self.default_timeout if timeout is DEFAULT_TIMEOUT else timeout
        if seconds is None:
            return None
        return 0 if seconds < 0.001 else float(min(seconds, _TTL_MAX))

    def _write(self, key: str, value: Any, timeout: Any) -> Json:
        ttl = self._ttl(timeout)
        if ttl == 0:
            return {"op": "delete", "key": key}
        return {"op": "put", "key": key, "value": _encode(value), "ttl": ttl}


def _client_of(location: str | Iterable[str], options: Mapping[str, Any]) -> Client:
    for name in options:
        if name not in _CLIENT_OPTIONS + _CULLING_OPTIONS:
            raise ImproperlyConfigured(f"QuartetCache has no option {name!r}; it takes {', '.join(_CLIENT_OPTIONS)}")
    urls = re.findall(r"[^\s,;]+", location) if isinstance(location, str) else location
    if not urls:
        raise ImproperlyConfigured("QuartetCache needs the URLs of the replicas in LOCATION")
    given = {name: options[name] for name in _CLIENT_OPTIONS if name in options}
    try:
        return _shared_client(tuple(urls), **{"keyspace": "ledger", "fail_fast": True, **given})
    except (TypeError, ValueError) as error:
        raise ImproperlyConfigured(f"the LOCATION or OPTIONS of QuartetCache are wrong: {error}") from None


@functools.cache
def _shared_client(urls: tuple[str, ...], **options: Any) -> Client:
    """Shares a client and its connections, because Django makes a backend for each thread and each async request."""
    return Client(urls, **options)


def _is_counter(value: object) -> bool:
    """Whether a replica can count with this value. A subclass of int, such as bool, would lose its type."""
    return type(value) is int and abs(value) < 2**53


def _encode(value: Any) -> str:
    return str(value) if _is_counter(value) else "p" + base64.b64encode(pickle.dumps(value)).decode()


def _decode(text: str) -> Any:
    return pickle.loads(base64.b64decode(text[1:])) if text.startswith("p") else int(text)


def _report_too_large(error: QuartetError) -> None:
    # Leave out the key, because that of a session is a credential.
    _log.warning("a value was not cached: %s", error)
