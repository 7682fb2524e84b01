"""Describes the caller's private working folder, so that `guard` can compare a worker's files with it."""

import functools
import itertools
import os
import stat
import sys
import time
from binascii import crc32

from _bramble import folder, in_console, layout

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator
    from typing import Any

# The snapshot is sent with every chunk. Any further files count as changed.
MAX_FILES = 300
# A file that is younger than this could be rewritten without getting a new time.
TICK_NS = 50_000_000
DATABASE, WAL_DATABASE = "database", "database with log"
# The names by which a program reads properties that differ between copies of a file.
METADATA = b"""getatime getctime getmtime .st_atime .st_ctime .st_mtime .st_mode .st_ino .st_nlink .st_uid .st_gid
    ST_ATIME ST_CTIME ST_MTIME ST_MODE W_OK X_OK samefile""".split()


def names_below(home: str, prefix: str = "") -> "Iterator[str]":
    """Yields the paths of all files, folders and links, relative to `home`."""
    for parent, folders, files in os.walk(home + prefix):
        for name in folders + files:
            path = os.path.join(parent, name)
            # `layout` adds this link.
            if path != home + "function" or not os.path.islink(path):
                yield path[len(home) :]


@functools.lru_cache(MAX_FILES)
def checksum(path: str, *_version: int) -> "int | str":
    with open(path, "rb") as file:
        head = file.read(20)
        total = functools.reduce(lambda total, data: crc32(data, total), iter(lambda: file.read(1 << 16), b""), crc32(head))
    if head.startswith(b"SQLite format 3\0") or path.endswith(("-wal", "-journal")):
        return f"{WAL_DATABASE if 2 in head[18:] else DATABASE} {total}"
    return total


def describe(home: str, name: str) -> "int | str | None":
    """Returns a value that is equal for equal files, or `None` if there is no such file."""
    path = home + name
    try:
        status = os.lstat(path)
        # `workspace` links large files instead of copying them.
        if stat.S_ISLNK(status.st_mode) and os.readlink(path) == folder + name:
            status = os.stat(path)
        if not stat.S_ISREG(status.st_mode):
            return "folder" if stat.S_ISDIR(status.st_mode) else "special"
        is_settled = time.time_ns() - status.st_ctime_ns > TICK_NS
        return checksum(path, status.st_ino, status.st_size, status.st_ctime_ns) if is_settled else checksum.__wrapped__(path)
    except PermissionError:
        return "unreadable"
    except OSError:
        return None


def identity(home: str) -> str:
    """Returns a value that tells a folder from one that has the same path in another replica."""
    try:
        status = os.lstat(home + "handler.py")
    except OSError:
        return ""
    return f"{status.st_ino} {status.st_ctime_ns}"


@functools.cache
def reads_metadata() -> bool:
    try:
        return any(name in source for source in layout.sources() for name in METADATA)
    except OSError:
        return True


def snapshot() -> "dict[str, Any] | None":
    """Describes the caller's files. Returns `None` if the program cannot tell them from a worker's."""
    writes = sys.modules.get("_bramble.writes")
    home = writes.copy if writes and writes.uses_copy() else folder
    if home == folder and not in_console and not reads_metadata():
        return None
    entries = {name: describe(home, name) for name in itertools.islice(names_below(home), MAX_FILES)}
    return {
        "entries": entries,
        "is_complete": len(entries) < MAX_FILES,
        "reads_metadata": reads_metadata(),
        "paths": [folder, writes.start] if writes else [folder],
        "identity": in_console and identity(home),
    }
