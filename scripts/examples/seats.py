# Books seats over HTTP. Two people never get the same seat, whichever replica they ask.
# seats.py: python3 seats.py book 12A Ann, python3 seats.py list
import json
import sys
import urllib.error
import urllib.parse
import urllib.request

REPLICAS = ["http://127.0.0.1:8411", "http://127.0.0.1:8412", "http://127.0.0.1:8413"]
KEYS = "/v1/keyspaces/ledger/keys"


def ask(method, path, value=None, condition={}):
    """Asks the first replica that can be reached. Returns the status and the answer."""
    body = None if value is None else json.dumps({"value": value}).encode()
    headers = {**condition, **({"Content-Type": "application/json"} if body else {})}
    for replica in REPLICAS:
        request = urllib.request.Request(replica + path, body, headers, method=method)
        try:
            with urllib.request.urlopen(request, timeout=10) as response:
                return response.status, json.load(response)
        except urllib.error.HTTPError as error:
            return error.code, json.load(error)
        except urllib.error.URLError as error:
            # Any other error may mean that the replica has received the request.
            if not isinstance(error.reason, ConnectionRefusedError):
                raise
    sys.exit("no replica can be reached")


def book(seat, name):
    path = f"{KEYS}/{urllib.parse.quote('seat/' + seat, safe='')}"
    status, answer = ask("PUT", path, name, {"If-None-Match": "*"})
    if status == 412:
        sys.exit(f"{seat} is taken")
    if status != 200:
        sys.exit(answer["error"]["message"])
    print(f"{seat} is booked for {name}")


def show():
    query, more = {"prefix": "seat/", "values": "true"}, True
    while more:
        status, page = ask("GET", f"{KEYS}?{urllib.parse.urlencode(query)}")
        if status != 200:
            sys.exit(page["error"]["message"])
        for entry in page["entries"]:
            print(entry["key"].removeprefix("seat/"), entry["value"])
        query["after"], more = page.get("last"), page["more"]


if sys.argv[1:2] == ["book"] and len(sys.argv) == 4:
    book(*sys.argv[2:])
else:
    show()
