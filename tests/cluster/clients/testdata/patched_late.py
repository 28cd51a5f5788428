"""Makes a client before gevent patches the standard library, as gunicorn -k gevent --preload does."""
import os
import sys

import gevent.monkey
from quartet import Client

kv = Client(sys.argv[1:], "main", token=os.environ["SECRET"], ca_file="quartet.pem")
cache = kv.cache()
os.chdir("/")
gevent.monkey.patch_all()

kv.put("price", "3", level="ALL")
assert (kv.get("price"), cache["price"]) == ("3", "3")
session = kv.session
gevent.spawn(setattr, kv, "session", "").get()
assert kv.session == session, "greenlets share a session"
