"""Tests of `quartet_cache.py` for pytest, on the cluster of the recipe `conftest.py` of the page "Python"."""
import asyncio
import base64
import os
import pickle
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from http import HTTPStatus
from http.client import HTTPConnection
from unittest import mock

import django
import pytest
from django.conf import settings
from django.core.cache import CacheKeyWarning, caches
from django.core.cache.backends.locmem import LocMemCache
from django.core.exceptions import ImproperlyConfigured
from quartet import QuartetError
from quartet_cache import QuartetCache

needs_async = pytest.mark.skipif(django.VERSION < (4, 0), reason="caches have async methods since Django 4.0")

# The second is also larger than the body that a replica reads.
TOO_LARGE = [b"x" * 2**20, b"x" * 2**24]


@pytest.fixture
def cache(urls, kv):
    if not settings.configured:
        settings.configure(
            CACHES={"default": {"BACKEND": "quartet_cache.QuartetCache", "LOCATION": " ".join(urls)}},
            DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
            INSTALLED_APPS=["django.contrib.sessions"],
            SECRET_KEY="test",
        )
        django.setup()
    return caches["default"]


@pytest.fixture
def requests(monkeypatch):
    """The path of each HTTP request of the test."""
    sent, send = [], HTTPConnection.request

    def request(connection, method, url, body, headers):
        sent.append(url)
        send(connection, method, url, body, headers)

    monkeypatch.setattr(HTTPConnection, "request", request)
    return sent


@pytest.mark.parametrize("turn", range(2))
def test_each_test_gets_an_empty_keyspace(kv, turn):
    assert kv.increment("visits") == 1


VALUES = [7, -7, 2**70, 1.5, "7", "", "p", "é\ud800", True, None, HTTPStatus.OK, b"\xff", {"a": [Decimal(1)]}]

# Calls in order, each as a method's name and its arguments.
CALLS = [
    *(call for value in VALUES for call in [("set", "k", value), ("get", "k", "missing"), ("has_key", "k")]),
    ("get", "none"), ("get", "none", 0), ("has_key", "none"), ("touch", "none"), ("delete", "none"),
    ("add", "a", None), ("add", "a", 2), ("get", "a", "missing"), ("delete", "a"), ("add", "a", 3), ("get", "a"),
    ("set", "a", 1, 0), ("has_key", "a"), ("add", "a", 1, 0), ("has_key", "a"), ("set", "a", 1, -1), ("get", "a"),
    ("set", "a", 1, 10**12), ("add", "a", 2, 0), ("touch", "a", None), ("touch", "a", 99.5), ("get", "a"),
    ("touch", "a", 0), ("get", "a"),
    ("incr", "n"), ("decr", "n"), ("incr", "n", 0.5), ("set", "n", 1), ("incr", "n"), ("decr", "n", 5),
    ("incr", "n", 0), ("decr", "n", -2), ("incr", "n", 2**64), ("incr", "n"), ("decr", "n", 2**64), ("incr", "n"),
    ("incr", "n", 0.5), ("incr", "n"), ("incr", "n", "x"), ("set", "n", "1"), ("incr", "n"), ("get", "n"),
    ("set", "n", True), ("incr", "n"), ("set", "n", Decimal("0.1")), ("incr", "n"),
    ("set_many", {}), ("get_many", []), ("delete_many", []), ("set_many", {"a": None, 5: 0, "": "", "é/%?": 1}),
    ("get_many", ["a", "a", 5, "5", "", "é/%?", "none"]), ("delete_many", ["a", "a", "none"]), ("get_many", ["a", 5]),
    ("set_many", {5: 1}, 0), ("get", 5), ("set", "k", lambda: "cannot be pickled"), ("get", "k"),
    ("get_or_set", "g", None), ("get_or_set", "g", 1), ("get_or_set", "h", lambda: 2), ("get_or_set", "i", 3, 0),
    ("get_many", "ghi"),
    ("set", "v", 1, 60, 2), ("get", "v"), ("add", "v", 5, 60, 2), ("incr", "v", 1, 2), ("has_key", "v", 2),
    ("touch", "v", 60, 2), ("incr_version", "v"), ("incr_version", "v", 1, 2), ("get_many", "v", 3),
    ("decr_version", "v", 4, 3), ("get", "v", None, -1), ("set_many", {"w": 1}, 60, 0), ("delete", "w", 0),
    ("set_many", {"w": 1}, 60, 0), ("delete_many", "w", 0), ("get", "w", None, 0),
    ("close",), ("get", "h"), ("clear",), ("get", "h"), ("get", "v", None, -1),
]


def outcome(cache, name, *args):
    try:
        result = getattr(cache, name)(*args)
        return repr(asyncio.run(result) if asyncio.iscoroutine(result) else result)
    except Exception as error:
        return type(error)


@pytest.mark.parametrize("kind", ["", pytest.param("a", marks=needs_async)])
@pytest.mark.parametrize("params", [{}, {"KEY_PREFIX": "a.*", "VERSION": 7, "TIMEOUT": None},
                                    {"KEY_FUNCTION": lambda key, prefix, version: f"{version}/{key}"}])
def test_each_call_ends_as_in_djangos_own_backend(urls, kv, kind, params):
    cache, model = QuartetCache(urls, params), LocMemCache("model", params)
    model.clear()
    for at, (name, *args) in enumerate(CALLS):
        assert outcome(cache, kind + name, *args) == outcome(model, kind + name, *args), (at, name, args)
    assert list(kv.keys()) == []


def test_any_key_works_after_djangos_warning(cache, kv):
    keys = ["a b\0\n", "x" * 1015, "x" * 1016, "x" * 5000, "x" * 5000 + "y", "é" * 600, " \ud800"]
    for at, key in enumerate(keys):
        with pytest.warns(CacheKeyWarning):
            assert cache.add(key, at) and cache.touch(key) and cache.incr(key) == cache.get(key) == at + 1
    cache.clear()
    assert list(kv.keys()) == []


def test_timeouts(cache, kv):
    def expiry():
        return kv.read("cache/:1:k").expires_ms

    cache.set("k", 1)
    first = expiry()
    assert (cache.incr("k"), cache.incr("k", 0.5), expiry()) == (2, 2.5, first)
    assert cache.touch("k", 900) and expiry() >= first + 600_000
    assert cache.touch("k", None) and expiry() is None
    cache.set_many({"k": 1})
    assert first <= expiry() < first + 600_000


@pytest.mark.parametrize("delta", [1, 0.5])
def test_incr_is_atomic(cache, delta):
    cache.set("n", 0)
    with ThreadPoolExecutor(4) as pool:
        assert sorted(pool.map(cache.incr, ["n"] * 20, [delta] * 20)) == [delta * n for n in range(1, 21)]


def test_aincr_is_atomic(cache):
    async def count():
        return await asyncio.gather(*(cache.aincr("n") for _ in range(20)))

    cache.set("n", 0, None)
    assert sorted(asyncio.run(count())) == list(range(1, 21))


@pytest.mark.parametrize("kind", ["", "a"])
def test_many_keys_travel_together(cache, requests, kind):
    data = {f"k{n}": n for n in range(100)}
    cache.set("first", "registers the client")
    requests.clear()
    assert outcome(cache, kind + "set_many", data) == "[]"
    assert outcome(cache, kind + "get_many", iter(data)) == repr(data)
    assert outcome(cache, kind + "delete_many", iter(data)) == "None"
    assert len(requests) == 3
    assert cache.get_many(data) == {}


def test_large_values_work_in_every_call(cache):
    data = {key: os.urandom(700_000) for key in "abcdefghijkl"}
    assert cache.set_many(data) == [] and cache.get_many(data) == data
    assert cache.touch("a", 900) and cache.delete("a") and cache.add("a", data["b"]) and cache.get("a") == data["b"]


@pytest.mark.parametrize("large", TOO_LARGE, ids=len)
def test_a_value_that_is_too_large_leaves_no_old_one(cache, caplog, large):
    cache.set_many(dict.fromkeys("abcd", "old"))
    cache.set("a", large)
    assert "was not cached" in caplog.text
    assert cache.set_many({"b": 1, "c": large, "d": 2}) == ["c"]
    assert cache.add("a", large) and not cache.add("b", large)
    assert cache.get_or_set("a", large) == large
    assert cache.get_many("abcd") == {"b": 1, "d": 2}


def test_a_new_session_that_is_too_large_is_dropped_with_one_warning(cache, caplog):
    from django.contrib.sessions.backends.cache import SessionStore

    session = SessionStore()
    session["upload"] = "x" * 2**20
    with mock.patch.object(session, "_get_new_session_key", side_effect=["firstkey1"]):
        session.save()
    assert (caplog.text.count("was not cached"), "upload" in SessionStore("firstkey1")) == (1, False)


def test_a_session_that_outgrows_the_cache_is_read_from_the_database(cache):
    from django.contrib.sessions.backends.cached_db import SessionStore
    from django.core.management import call_command

    call_command("migrate", verbosity=0)
    session = SessionStore()
    for cart in ("small", "x" * 2**20):
        session["cart"] = cart
        session.save()
        assert SessionStore(session.session_key)["cart"] == cart


def test_clear_leaves_other_caches_and_keys(urls, kv):
    kv.put("order", "kept")
    all_params = [{"KEY_PREFIX": prefix} for prefix in ("", "shop", "shop:pages", "shops")]
    all_params += [{"KEY_PREFIX": "named", "VERSION": "v2"}, {"KEY_PREFIX": "own", "KEY_FUNCTION": lambda key, *_: key}]
    left = [QuartetCache(urls, params) for params in all_params]
    for at, cache in enumerate(left):
        cache.set("k", at)
    left[1].set_many(dict.fromkeys(range(1500), 1), version=2)
    while left:
        left.pop(0).clear()
        assert [cache.get("k") for cache in left] == list(range(len(all_params)))[len(all_params) - len(left):]
    assert list(kv.keys()) == ["order"]


def test_the_stored_form_stays(cache, kv):
    kv.put("cache/:1:n", str(2**63 - 1))
    kv.put("cache/:1:k", "p" + base64.b64encode(pickle.dumps(["old"])).decode())
    assert (cache.incr("n"), cache.get("k")) == (2**63, ["old"])
    cache.set_many({"n": 7, "k": "new"})
    assert kv.get("cache/:1:n") == "7"
    assert kv.get("cache/:1:k") == "p" + base64.b64encode(pickle.dumps("new")).decode()


def test_each_form_of_location_names_the_same_client(cache, urls):
    both = [*urls, f"{urls[0]}/"]
    forms = [both, tuple(both), " ".join(both), ",".join(both), "; ".join(both)]
    assert len({QuartetCache(location, {"OPTIONS": {"MAX_ENTRIES": 9}}).kv for location in forms}) == 1
    assert QuartetCache(both, {"OPTIONS": None}).kv.urls == tuple(both)


def test_options_reach_the_client(urls):
    cache = QuartetCache(urls, {"OPTIONS": {"keyspace": "none", "timeout": "30s"}})
    assert cache.kv.timeout == 30
    for call in (lambda: cache.set("k", 1), lambda: cache.add("k", 1), lambda: cache.get_many("k"), cache.clear):
        assert pytest.raises(QuartetError, call).value.code == "unknown_keyspace"


@pytest.mark.parametrize("location, options, cause", [
    ("", {}, "LOCATION"),
    ("127.0.0.1:1", {}, "not the URL"),
    ("http://127.0.0.1:1", {"TOKEN": "t"}, "no option 'TOKEN'; it takes keyspace, token"),
    ("http://127.0.0.1:1", {"ca_file": "quartet.pem"}, "ca_file applies only to https"),
])
def test_wrong_settings_are_named(location, options, cause):
    with pytest.raises(ImproperlyConfigured, match=cause):
        QuartetCache(location, {"OPTIONS": options})
