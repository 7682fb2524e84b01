"""Sends a job's chunks to the gateway while it reads their results."""

import _socket
import io
import os
import select

from _bramble import Mistake, calls, folder
from _bramble.jobs import explained
from _bramble.jobs.values import encode, parse

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Generator, Iterator
    from typing import Any, BinaryIO

# This module has no type annotations.
bramble: "Any" = __import__("bramble")

# How soon to ask for a chunk again when none was ready.
RETRY_MS = 10


def query(nodes: "int | None", total: "int | None") -> str:
    """Returns the job's options, including those of a race."""
    race = dict(pair.partition("=")[::2] for pair in os.environ.get("Http_X_Bramble_Race", "").split("&"))  # noqa: SIM112
    limits = [int(limit) for limit in (str(nodes), race.get("nodes", "")) if limit.isdecimal()]
    options = {"order": "completion", "nodes": min(limits, default=None), "total": total, "watch": race.get("watch")}
    return "&".join(f"{name}={bramble.quoted(value)}" for name, value in options.items() if value)


def run(chunks: "Iterator[bytes]", nodes: "int | None", total: "int | None") -> "Generator[Any, None, None]":
    """Yields result lines as they arrive. An empty chunk means that none is ready yet. Closing the generator cancels the job."""
    announce = calls.current.get().announce_job
    if not announce:
        raise explained(RuntimeError, Mistake("map-outside-call"))
    host, head = bramble.request_head("POST", "/map", "?" + query(nodes, total), "1.1")
    head += f"X-Bramble-Task: {folder.split('/')[-2]}\r\nTransfer-Encoding: chunked\r\n\r\n"
    connection = None
    announce(True)
    try:
        connection = bramble.connect(host, None)
        connection.setsockopt(_socket.IPPROTO_TCP, _socket.TCP_NODELAY, 1)
        connection.sendall(head.encode())
        yield from receive(io.BufferedReader(Exchange(connection, chunks), 1 << 16))
    except OSError as reason:
        raise bramble.connection_failed(reason) from None
    finally:
        announce(False)
        if connection:
            connection.close()


class Exchange(io.RawIOBase):
    """Sends chunks while it waits for the response. It uses no thread, because iterators such as SQLite's cursors are tied to theirs."""

    def __init__(self, connection: _socket.socket, chunks: "Iterator[bytes]") -> None:
        self.connection, self.chunks = connection, chunks
        self.unsent, self.has_more = memoryview(b""), True

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: "Any") -> int:
        poll = select.poll()
        while True:
            if self.has_more and not self.unsent:
                if (chunk := next(self.chunks, None)) is None:
                    self.unsent, self.has_more = memoryview(b"0\r\n\r\n"), False
                elif chunk:
                    self.unsent = memoryview(b"%x\r\n%b\n\r\n" % (len(chunk) + 1, chunk))
            poll.register(self.connection, select.POLLIN | (select.POLLOUT if self.unsent else 0))
            for _, events in poll.poll(RETRY_MS if self.has_more and not self.unsent else None):
                if events & select.POLLOUT:
                    self.send()
                if events != select.POLLOUT:
                    return self.connection.recv_into(buffer)

    def send(self) -> None:
        try:
            self.unsent = self.unsent[self.connection.send(self.unsent, _socket.MSG_DONTWAIT) :]
        except BlockingIOError:
            pass
        except OSError:
            self.unsent, self.has_more = memoryview(b""), False  # The response explains why.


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
                translation = {"x-bramble-i18n": encode(line["error_i18n"]).decode()} if "error_i18n" in line else {}
                raise bramble.refusal(line["status"], translation, line["error"].encode())
            yield line
