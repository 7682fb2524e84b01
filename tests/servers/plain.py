"""A server that handles one request at a time, ignores SIGTERM as process 1, and misbehaves as its variables say.

A call's body is the number of seconds that it takes, or a shell command whose output is returned.
"""

import os
import subprocess
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, HTTPServer

VERSION = os.environ["VERSION"]


class Handler(BaseHTTPRequestHandler):
    def read_body(self) -> bytes:
        if "Content-Length" in self.headers:
            return self.rfile.read(int(self.headers["Content-Length"]))
        body = b""
        while chunk := self.rfile.read(int(self.rfile.readline(), 16) + 2)[:-2]:
            body += chunk
        return body

    def do_POST(self) -> None:
        text = self.read_body().decode()
        if text.isdigit():
            time.sleep(int(text))
        body = (VERSION if text.isdigit() else subprocess.getoutput(text)).encode()
        self.send_response_only(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def crash() -> None:
    print("giving up", flush=True)
    os._exit(3)


if "MUST_BE_FIRST" in os.environ and os.getpid() != 1:
    sys.exit("this can only run as process 1")
time.sleep(float(os.environ.get("START_DELAY", "0")))
server = HTTPServer(("", int(os.environ["PORT"])), Handler)
print(f"listening on {server.server_port}", flush=True)
if "CRASH_AFTER" in os.environ:
    threading.Timer(float(os.environ["CRASH_AFTER"]), crash).start()
server.serve_forever()
