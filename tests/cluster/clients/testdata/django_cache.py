"""Tests for pytest, which use the recipes `conftest.py` and `quartet_cache.py` of the page "Python"."""
from concurrent.futures import ThreadPoolExecutor

import pytest
from django.conf import settings
from django.core.cache import caches


@pytest.fixture
def cache(urls, kv):
    if not settings.configured:
        settings.configure(CACHES={"default": {"BACKEND": "quartet_cache.QuartetCache", "LOCATION": " ".join(urls)}})
    return caches["default"]


@pytest.mark.parametrize("turn", range(2))
def test_each_test_gets_an_empty_keyspace(kv, turn):
    assert kv.increment("visits") == 1


def test_values_keep_their_types(cache):
    for value in (7, -7, "7", "", True, None, b"\xff", {"a": [1.5]}):
        cache.set("k", value)
        assert repr(cache.get("k", "missing")) == repr(value)
    assert cache.get("k", "missing", version=2) == "missing"


def test_add_and_delete_tell_what_they_did(cache):
    assert [cache.add("k", 1), cache.add("k", 2), cache.get("k")] == [True, False, 1]
    assert [cache.delete("k"), cache.delete("k"), cache.touch("k")] == [True, False, False]


def test_timeouts(cache, kv):
    cache.set("k", "v")
    assert next(kv.scan()).expires_ms is not None
    assert cache.touch("k", None) and next(kv.scan()).expires_ms is None
    assert cache.touch("k", 0) and "k" not in cache
    cache.set("k", "v")
    cache.set("k", "v", 0)
    assert "k" not in cache


def test_incr_is_atomic_and_keeps_the_timeout(cache, kv):
    pytest.raises(ValueError, cache.incr, "n")
    cache.set("n", 0)
    with ThreadPoolExecutor(4) as pool:
        assert sorted(pool.map(cache.incr, ["n"] * 20)) == list(range(1, 21))
    assert cache.decr("n") == 19 and next(kv.scan()).expires_ms is not None


def test_clear_leaves_other_keys(cache, kv):
    kv.put("order", "kept")
    cache.set_many({"a": 1, "b": 2})
    assert cache.get_many("abc") == {"a": 1, "b": 2}
    cache.clear()
    assert list(kv.keys()) == ["order"]
