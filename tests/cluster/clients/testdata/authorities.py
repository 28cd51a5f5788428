"""Connects quartet.py to a server with certificates from openssl, of the kinds that replicas and curl accept."""
import os
import ssl
import subprocess
import tempfile
import threading
import unittest
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

from quartet import Client, QuartetError

NEW_KEY = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
AUTHORITY = "basicConstraints=critical,CA:TRUE\nkeyUsage=critical,keyCertSign,cRLSign"


def openssl(*words):
    subprocess.run(["openssl", *words], check=True, capture_output=True)


def make_root(name):
    openssl("req", "-x509", *NEW_KEY, "-keyout", f"{name}.key", "-out", f"{name}.pem", "-subj", f"/CN={name}")


def make_signed(name, signer, extensions):
    Path("extensions").write_text(f"subjectKeyIdentifier=hash\nauthorityKeyIdentifier=keyid\n{extensions}\n")
    openssl("req", *NEW_KEY, "-keyout", f"{name}.key", "-out", "request", "-subj", f"/CN={name}")
    openssl("x509", "-req", "-in", "request", "-CA", f"{signer}.pem", "-CAkey", f"{signer}.key", "-CAcreateserial",
            "-extfile", "extensions", "-out", f"{name}.pem")


class Missing(BaseHTTPRequestHandler):
    def do_GET(self):
        body = b'{"error":{"code":"not_found","message":"missing","definite":true}}'
        self.send_response(404)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Authorities(unittest.TestCase):
    def test_own_authority_is_accepted_and_no_other(self):
        make_root("root")
        make_root("foreign")
        make_signed("intermediate", "root", AUTHORITY)
        for authority in ("root", "intermediate"):
            make_signed("server", authority, "subjectAltName=IP:127.0.0.1")
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain("server.pem", "server.key")
            server = HTTPServer(("127.0.0.1", 0), Missing)
            server.socket = context.wrap_socket(server.socket, server_side=True)
            threading.Thread(target=server.serve_forever, daemon=True).start()
            url = f"https://127.0.0.1:{server.server_port}"
            with self.subTest(authority=authority):
                self.assertIsNone(Client(url, "main", ca_file=f"{authority}.pem").get("k"))
                for address, name in ((url, "foreign"), (url.replace("127.0.0.1", "localhost"), authority)):
                    kv = Client(address, "main", ca_file=f"{name}.pem", timeout=1)
                    self.assertRaises(QuartetError, kv.get, "k")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        os.chdir(directory)
        unittest.main(warnings="ignore")
