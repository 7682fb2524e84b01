"""Sends a job's chunks to the gateway while it reads their results."""

import _socket
import _thread
import os

from _bramble import Mistake, calls, folder
from _bramble.jobs import explained
from _bramble.jobs.values import encoder, parse

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Generator, Iterator
    from typing import Any, BinaryIO

# This module has no type annotations.
bramble: "Any" = __import__("bramble")


def query(nodes: "int | None", total: "int | None") -> str:
    """Returns the job's options, including those of a race."""
    race = dict(pair.partition("=")[::2] for pair in os.environ.get("Http_X_Bramble_Race", "").split("&"))  # noqa: SIM112
    limits = [int(limit) for limit in (str(nodes), race.get("nodes", "")) if limit.isdecimal()]
    options = {"order": "completion", "nodes": min(limits, default=None), "total": total, "watch": race.get("watch")}
    return "&".join(f"{name}={bramble.quoted(value)}" for name, value in options.items() if value)


def run(chunks: "Iterator[bytes]", nodes: "int | None", total: "int | None") -> "Generator[Any, None, None]":
    """Yields each result line as soon as it arrives. Closing the generator cancels the job."""
    announce = calls.current.get().announce_job
    if not announce:
        raise explained(RuntimeError, Mistake("map-outside-call"))
    host, head = bramble.request_head("POST", "/map", "?" + query(nodes, total), "1.1")
    head += f"X-Bramble-Task: {folder.split('/')[-2]}\r\nTransfer-Encoding: chunked\r\n\r\n"
    problems: list[BaseException] = []
    connection = None
    announce(True)
    try:
        connection = bramble.connect(host, None)
        connection.setsockopt(_socket.IPPROTO_TCP, _socket.TCP_NODELAY, 1)
        connection.sendall(head.encode())
        _thread.start_new_thread(send, (connection, chunks, problems))
        with open(connection.fileno(), "rb", closefd=False) as response:
            yield from receive(response)
    except OSError as reason:
        raise (problems[0] if problems else bramble.connection_failed(reason)) from None
    except bramble.Error as error:
        raise (problems[0] if problems else error) from None
    finally:
        announce(False)
        hang_up(connection)


def hang_up(connection: "_socket.socket | None") -> None:
    """Wakes the other thread. The socket is closed once neither thread uses it."""
    try:
        if connection:
            connection.shutdown(_socket.SHUT_RDWR)
    except OSError:
        pass


def send(connection: _socket.socket, chunks: "Iterator[bytes]", problems: list[BaseException]) -> None:
    def write(data: bytes) -> bool:
        try:
            connection.sendall(b"%x\r\n%b\r\n" % (len(data), data))
        except OSError:
            return False  # The response explains why.
        return True

    try:
        if all(write(chunk + b"\n") for chunk in chunks):
            write(b"")
    except BaseException as problem:
        problems.append(problem)
        hang_up(connection)


def receive(response: "BinaryIO") -> "Iterator[Any]":
    def read_line() -> str:
        if not (line := response.readline()).endswith(b"\n"):
            raise OSError("the response is incomplete")
        return line.decode("latin-1").strip()

    status = int(read_line().split()[1])
    headers = {name.lower(): value.strip() for name, _, value in (line.partition(":") for line in iter(read_line, ""))}
    pieces = iter(lambda: response.read(int(read_line() or read_line(), 16)), b"")
    if status != 200:
        length = headers.get("content-length")
        raise bramble.refusal(status, headers, response.read(int(length)) if length else b"".join(pieces))
    rest = b""
    for piece in pieces:
        *lines, rest = (rest + piece).split(b"\n")
        for line in map(parse, lines):
            if "index" not in line:
                translation = {"x-bramble-i18n": encoder.encode(line["error_i18n"])} if "error_i18n" in line else {}
                raise bramble.refusal(line["status"], translation, line["error"].encode())
            yield line
