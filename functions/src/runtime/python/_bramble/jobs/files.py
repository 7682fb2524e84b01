"""Notices when a worker uses a file that the caller has changed in its private working folder."""

import functools
import itertools
import os
import stat
import sys
from _thread import get_ident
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
    """Compares each file that a worker opens, lists or inspects with the caller's."""

    def __init__(self) -> None:
        self.expected: dict[str, int | None] | None = None
        self.opened: dict[str, int | None] = {}
        self.recording: set[int] = set()

    def expect(self, expected: "dict[str, int | None] | None") -> None:
        if expected is not None:
            if self.expected is None:
                sys.addaudithook(self.audit)
                self.watch_stat()
            self.expected = expected

    def watch_stat(self) -> None:
        """Wraps `os.stat`, which has no audit event."""
        original = os.stat

        @functools.wraps(original)
        def watched(path: "Any", **options: "Any") -> os.stat_result:
            # A missing path may be a folder that only the caller has.
            self.use(path, is_listed=not (isinstance(path, int) or os.access(path, os.F_OK)))
            return original(path, **options)

        vars(os)["stat"] = watched

    def audit(self, event: str, arguments: "tuple[Any, ...]") -> None:
        if event in ("open", "sqlite3.connect"):
            self.use(arguments[0], is_listed=False)
        # Every import lists the function's folder.
        elif event in ("os.listdir", "os.scandir") and "importlib" not in sys._getframe(1).f_code.co_filename:
            self.use(arguments[0] or ".", is_listed=True)

    def use(self, target: "Any", is_listed: bool) -> None:
        """Records a file or, if it `is_listed`, all files that either side has below a folder."""
        if isinstance(target, int) or get_ident() in self.recording:
            return
        # Recording uses files too.
        self.recording.add(get_ident())
        try:
            path = os.path.realpath(os.fsdecode(target))
            homes = (os.path.realpath(home) + "/" for home in (folder, "."))
            if home := next((home for home in homes if (path + "/").startswith(home)), None):
                names = {path[len(home) :]}
                if is_listed:
                    names.update(name for name in self.expected or () if (home + name).startswith(path + "/"))
                    names.update(os.path.join(parent, name)[len(home) :] for parent, _, found in os.walk(path) for name in found)
                self.opened.update({name: checksum(home + name) for name in names - self.opened.keys()})
        finally:
            self.recording.discard(get_ident())

    def difference(self) -> "str | None":
        """Returns the name of a file that was used here and differs from the caller's."""
        return next((name for name, found in self.opened.items() if found != (self.expected or {}).get(name)), None)


guard = Guard()
