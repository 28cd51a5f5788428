"""A WSGI application that answers with the value of a cache."""
import os

from quartet import Client

cache = Client(os.environ["QUARTET_URL"], "ledger", timeout=5).cache()


def application(_, start_response):
    price = cache["price"]
    start_response("200 OK", [("Content-Length", str(len(price)))])
    return [price.encode()]
