#!/usr/bin/python3
"""A stand-in for OpenFaaS's two watchdogs, for machines that lack them.

It copies the behaviour that makes life hard for a platform. `servers::long::watchdogs` holds both it and the real ones
to the same expectations. The file `/etc/classic-watchdog` selects the classic one.
"""

import http.client
import os
import re
import signal
import subprocess
import sys
import threading
import time
import urllib.parse
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

IS_CLASSIC = Path("/etc/classic-watchdog").exists()
COMMAND = os.environ.get("fprocess", "").split()  # noqa: SIM112
LOCK = Path("/tmp/.lock")


def seconds(name: str, default: float) -> float:
    parts = re.findall(r"(\d+)([hms]?)", os.environ.get(name, ""))
    return sum(int(number) * {"h": 3600, "m": 60}.get(unit, 1) for number, unit in parts) if parts else default


EXEC_TIMEOUT = seconds("exec_timeout", 0 if IS_CLASSIC else 30) or None
WRITE_TIMEOUT = seconds("write_timeout", 30)


def fork(body: bytes) -> tuple[int, bytes]:
    try:
        done = subprocess.run(COMMAND, input=body, stdout=subprocess.PIPE, timeout=EXEC_TIMEOUT, check=False)
    except subprocess.TimeoutExpired:
        return 408, b"Killed process.\n"
    except OSError as error:
        return 500, str(error).encode()
    return 500 if done.returncode else 200, done.stdout


def forward(body: bytes) -> tuple[int, bytes]:
    upstream = urllib.parse.urlsplit(os.environ["upstream_url"])  # noqa: SIM112
    connection = http.client.HTTPConnection(upstream.netloc, timeout=EXEC_TIMEOUT)
    try:
        connection.request("POST", "/", body)
        response = connection.getresponse()
        return response.status, response.read()
    except TimeoutError:
        return 504, b""
    except OSError:
        return 500, b""
    finally:
        connection.close()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def respond(self, status: int, body: bytes) -> None:
        self.send_response_only(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self) -> None:
        """Reports health, whether or not the server listens."""
        self.respond(200 if LOCK.exists() else 503, b"OK")

    def do_POST(self) -> None:
        started = time.monotonic()
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        status, output = fork(body) if IS_CLASSIC else forward(body)
        if time.monotonic() - started > WRITE_TIMEOUT:
            self.close_connection = True
        else:
            self.respond(status, output)


class Server(ThreadingHTTPServer):
    request_queue_size = 128


def supervise(server: subprocess.Popen[bytes]) -> None:
    if status := server.wait():
        print(f"Forked function has terminated: exit status {status}", file=sys.stderr)
        os._exit(1)


def main() -> None:
    if not COMMAND:
        sys.exit("Provide a valid process via fprocess environmental variable.")
    server = None if IS_CLASSIC else subprocess.Popen(COMMAND)
    if server:
        threading.Thread(target=supervise, args=[server], daemon=True).start()
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    threading.Thread(target=Server(("", 8080), Handler).serve_forever, daemon=True).start()
    LOCK.touch()
    stopping.wait()
    LOCK.unlink()
    if server:
        server.terminate()
    time.sleep(seconds("healthcheck_interval", WRITE_TIMEOUT))


main()
