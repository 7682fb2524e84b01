"""Exchanges events with the console, as lines of JSON on the socket that `BRAMBLE_CONSOLE` names.

A thread sends the latest state of whatever has changed, so the program never has to flush before it blocks.
"""

import _socket
import binascii
import json
import posix
import threading
import time

from _bramble import Mistake, setting
from _bramble.console import notify, print_traceback

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

    Event = dict[str, Any]

MIN_INTERVAL_S = 0.1
BYTES_PER_SECOND = 300_000
# In Base64, this is the console's limit of 2 MB.
MAX_PICTURE_BYTES = 1_500_000
# A multiple of three, so that only the last part is padded.
PART_BYTES = 96_000

# For each subject that has changed, the function that describes it.
pending: "dict[str, Callable[[], list[Event]]]" = {}
# Taken directly, because Ctrl+C could interrupt the condition's own methods and leave it locked.
lock = threading.RLock()
changed = threading.Condition(lock)
closing = threading.Event()
listeners: "dict[str, Callable[[Event], None]]" = {}
oversized: set[str] = set()
# A forked process has neither of the threads.
owner = posix.getpid()


def publish(subject: str, describe: "Callable[[], list[Event]]", wait: bool = False) -> None:
    """Has the subject described and sent soon. With `wait`, returns only when its turn has come."""
    if closing.is_set() or posix.getpid() != owner:
        return
    with lock:
        pending[subject] = describe
        changed.notify_all()
        while wait and subject in pending:
            changed.wait()


def picture(name: str, media: str, data: bytes, **fields: object) -> "list[Event]":
    """Returns the events that show a picture."""
    if len(data) > MAX_PICTURE_BYTES:
        if name not in oversized:
            oversized.add(name)
            notify(Mistake("picture-too-large"))
        return []
    parts = [binascii.b2a_base64(data[start : start + PART_BYTES], newline=False).decode() for start in range(0, len(data), PART_BYTES)]
    common = {"type": "picture", "id": name, "media": media, **fields}
    return [{**common, "data": part, "part": index, "more": index + 1 < len(parts)} for index, part in enumerate(parts)]


def close() -> None:
    """Sends what is pending, and ignores later changes."""
    if posix.getpid() == owner:
        with lock:
            closing.set()
            changed.notify_all()
        sender.join()


def send_changes() -> None:
    while True:
        with lock:
            changed.wait_for(lambda: pending or closing.is_set())
            if not pending:
                return
            describe = pending.pop(next(iter(pending)))
            changed.notify_all()
        started, lines = time.thread_time(), b""
        try:
            lines = "".join(json.dumps(event) + "\n" for event in describe()).encode()
            connection.sendall(lines)
        except OSError:
            pass  # The run is ending.
        except Exception as error:
            print_traceback(error)
        # The last term leaves most of the CPU time to the program.
        closing.wait(max(MIN_INTERVAL_S, len(lines) / BYTES_PER_SECOND, 3 * (time.thread_time() - started)))


def receive() -> None:
    try:
        with open(connection.fileno(), "rb", closefd=False) as lines:
            for line in lines:
                try:
                    event = json.loads(line)
                    listeners[event["type"]](event)
                except (LookupError, TypeError, ValueError):
                    pass  # The event is malformed, or the program does not listen for it.
    except OSError:
        pass


connection = _socket.socket(_socket.AF_UNIX)
connection.settimeout(None)
connection.connect_ex(setting("BRAMBLE_CONSOLE"))
sender = threading.Thread(target=send_changes, daemon=True)
sender.start()
threading.Thread(target=receive, daemon=True).start()
