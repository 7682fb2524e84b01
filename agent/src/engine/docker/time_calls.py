"""Times a cold start and a warm call of a Python handler, and prints both in microseconds. Runs in the self-test's container."""

import os
import socket
import sys
import time
from pathlib import Path
from subprocess import DEVNULL, PIPE, Popen

FOLDER = Path("/tmp/function")
STARTS = 3
CALLS = 50


def call(number: int) -> None:
    body = b"%d" % number
    with socket.socket() as connection:
        connection.connect(("127.0.0.1", 8080))
        connection.sendall(b"POST / HTTP/1.1\r\nHost: test\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%b" % (len(body), body))
        response = connection.makefile("rb").read()
    if not response.endswith(b"\r\n\r\n%d" % (number + 1)):
        sys.exit(f"unexpected response {response[-200:]!r}")


def call_when_listening(watchdog: Popen[bytes]) -> None:
    while watchdog.poll() is None:
        try:
            call(0)
        except ConnectionRefusedError:
            time.sleep(0.001)
        else:
            return
    sys.exit("the watchdog has exited")


def main() -> None:
    (FOLDER / "1").mkdir(parents=True)
    (FOLDER / "1/handler.py").write_text("def handle(event, context):\n    return str(int(event.body) + 1)\n")
    (FOLDER / "current").write_text("1")
    variables = {**os.environ, "function_path": str(FOLDER), "exec_timeout": "60s", "bramble_exit_with_stdin": "true"}
    cold: list[int] = []
    warm: list[int] = []
    for _ in range(STARTS):
        started = time.monotonic_ns()
        with Popen(["fwatchdog"], env=variables, stdin=PIPE, stdout=DEVNULL, stderr=DEVNULL) as watchdog:
            call_when_listening(watchdog)
            cold.append(time.monotonic_ns() - started)
            for number in range(CALLS):
                started = time.monotonic_ns()
                call(number)
                warm.append(time.monotonic_ns() - started)
    print(*(sorted(times)[len(times) // 2] // 1000 for times in (cold, warm)))


main()
