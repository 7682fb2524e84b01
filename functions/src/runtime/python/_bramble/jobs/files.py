"""Notices when a worker opens a file that the caller has changed in its private working folder."""

import functools
import itertools
import os
import stat
import sys
from binascii import crc32

from _bramble import folder, in_console

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

# The checksums are sent with every chunk. Any further files count as changed.
MAX_FILES = 200


def checksum(path: str) -> "int | None":
    try:
        if not stat.S_ISREG(os.stat(path).st_mode):
            return None
        with open(path, "rb") as file:
            return functools.reduce(lambda total, data: crc32(data, total), iter(lambda: file.read(1 << 16), b""), 0)
    except OSError:
        return None


@functools.lru_cache(MAX_FILES)
def cached_checksum(path: str, *_version: int) -> "int | None":
    return checksum(path)


def checksums() -> "dict[str, int | None] | None":
    """Returns the checksums of the caller's files, or `None` if it cannot have changed any."""
    writes = sys.modules.get("_bramble.writes")
    if not (home := folder if in_console else writes and writes.uses_copy() and writes.copy):
        return None
    paths = filter(os.path.isfile, (os.path.join(parent, name) for parent, _, names in os.walk(home) for name in names))
    found = {}
    for path in itertools.islice(paths, MAX_FILES):
        # A small file can be rewritten within one tick of the clock.
        status = os.stat(path)
        found[path[len(home) :]] = cached_checksum(path, status.st_size, status.st_ctime_ns) if status.st_size >> 16 else checksum(path)
    return found


class Guard:
    """Compares each file that a worker opens with the caller's."""

    def __init__(self) -> None:
        self.expected: dict[str, int | None] | None = None
        self.opened: dict[str, int | None] = {}

    def expect(self, expected: "dict[str, int | None] | None") -> None:
        if expected is not None:
            if self.expected is None:
                sys.addaudithook(self.audit)
            self.expected = expected

    def audit(self, event: str, arguments: "tuple[Any, ...]") -> None:
        if event in ("open", "sqlite3.connect") and not isinstance(arguments[0], int):
            path = os.path.realpath(os.fsdecode(arguments[0]))
            homes = [os.path.realpath(home) + "/" for home in (folder, ".")]
            name = next((path[len(home) :] for home in homes if path.startswith(home)), None)
            if name and name not in self.opened:
                self.opened[name] = None  # Reading the file calls this hook again.
                self.opened[name] = checksum(path)

    def difference(self) -> "str | None":
        """Returns the name of a file that was opened here and differs from the caller's."""
        return next((name for name, found in self.opened.items() if found != (self.expected or {}).get(name)), None)


guard = Guard()
