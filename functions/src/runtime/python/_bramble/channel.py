"""Exchanges messages with the watchdog over the socket that is standard input (see watchdog/src/mode/source/frame.rs)."""

import _thread
import faulthandler
import io
import posix
import sys

LOAD, CALL, STOP, ASK = 0, 1, 2, 3
FREE, ANSWER, JOB, FILES = 0, 1, 2, 3
# The head of a `LOAD` that asks whether the code can start. Any other only prepares for the first call.
TRIAL = "trial"
# The start of the header that marks an item of `bramble.map`.
ITEM = "\nx-bramble-task: "

# With a buffer of one byte, a message that has not been received is still in the socket, where `poll` sees it.
inbox = io.BufferedReader(io.FileIO(posix.dup(0)), 1)
outbox = open(posix.dup(0), "wb")
sending = _thread.allocate_lock()
# Messages that were received and put back.
unread: list[tuple[int, int, str, bytes]] = []
# If the interpreter crashes or is aborted, the watchdog reads here where it was.
faulthandler.enable(outbox)
# Handlers, and the programs that they start, find an empty standard input.
posix.dup2(posix.open("/dev/null", posix.O_RDWR), 0)


def send(kind: int, number: int, head: str = "", body: "bytes | bytearray" = b"") -> None:
    lines = head.encode(errors="replace")
    sizes = (kind, number, len(lines), len(body))
    with sending:
        outbox.write(b"".join(size.to_bytes(4, sys.byteorder) for size in sizes) + lines)
        # Written separately, because there may be no room for a copy.
        outbox.write(body)
        outbox.flush()


def receive() -> tuple[int, int, str, bytes]:
    """Returns the next message's kind, call number, head and body. Exits if the watchdog has exited."""
    if unread:
        return unread.pop()
    sizes = inbox.read(16)
    if len(sizes) < 16:
        posix._exit(0)
    kind, number, head, body = memoryview(sizes).cast("I")
    return kind, number, inbox.read(head).decode("latin-1"), inbox.read(body)
