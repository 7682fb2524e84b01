"""Notices when a worker uses a file that differs from the caller's.

Python's own functions reveal each path. SQLite can attach any database, so it counts as using all of them. Other programs and unknown
machine code count as using every file.
"""

import functools
import os
import posix
import sys
from _thread import get_ident

from _bramble import folder, kit_folders, packages
from _bramble.jobs import files

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from typing import Any

# These functions inspect a file, but have no audit event.
UNAUDITED = ("access", "fstat", "lstat", "pathconf", "readlink", "stat", "statvfs")
PATH_EVENTS = ("os.chdir", "os.getxattr", "os.listxattr")
OPAQUE_EVENTS = ("ctypes.dlsym", "os.fork", "os.forkpty", "os.posix_spawn", "os.system", "subprocess.Popen")
OPAQUE_MODULES = ("_dbm", "_gdbm", "multiprocessing.popen_forkserver", "multiprocessing.popen_spawn_posix")
# The machine code of these packages leaves it to Python to open data files.
TRANSPARENT = "PIL charset_normalizer contourpy gmpy2 kiwisolver markupsafe matplotlib numpy pandas scipy spidev yaml".split()
# A worker starts in the source folder, or in the mirror that `layout` has made of it.
HOMES = [os.path.realpath(home) + "/" for home in (folder, ".")]

# The latest result of the caller's `files.snapshot`.
caller: "dict[str, Any]" = {}
# The description of each file that was used here.
used: "dict[str, int | str | None]" = {}
# The folders whose whole contents were used, as prefixes of names.
listed: set[str] = set()
# Why this worker's results cannot be trusted, even if the files are equal.
objection = ""
uses_databases = False
recording: set[int] = set()


def expect(snapshot: "dict[str, Any]") -> None:
    if not caller:
        sys.addaudithook(audit)
        for name in UNAUDITED:
            original = getattr(os, name)
            # After `from os import stat`, the function arrives as `posix.stat`.
            vars(os)[name] = vars(posix)[name] = watched = Watched(original)
            for supported in os.supports_dir_fd, os.supports_effective_ids, os.supports_fd, os.supports_follow_symlinks:
                if original in supported:
                    supported.add(watched)
    caller.update(snapshot)


class Watched:
    """Stands in for a built-in function. Unlike a Python function, it does not become a method when a class stores it."""

    def __init__(self, original: "Callable[..., object]") -> None:
        functools.update_wrapper(self, original, updated=())
        self.original = original

    def __call__(self, path: object, *args: object, **options: object) -> object:
        if not is_importing():
            record(inspect, f"/proc/self/fd/{path}" if isinstance(path, int) else path)
        return self.original(path, *args, **options)

    def __reduce__(self) -> str:
        return self.original.__name__


def is_importing() -> bool:
    """Returns whether a hook was called by an import, which always inspects and lists the function's folder."""
    frame = sys._getframe(1).f_back
    if frame and frame.f_code.co_filename == "<_bramble.writes>":
        frame = frame.f_back
    return bool(frame and frame.f_code.co_filename.startswith("<frozen importlib"))


def audit(event: str, arguments: "tuple[Any, ...]") -> None:
    if event == "open":
        # An open folder gives access to its contents through `dir_fd`.
        record(use_all, arguments[0])
    elif event in ("os.listdir", "os.scandir") and not is_importing():
        record(use_all, arguments[0] or ".")
        record(inspect, arguments[0] or ".")
    elif event == "sqlite3.connect":
        record(use_database, arguments[0])
    elif event in PATH_EVENTS:
        record(use, arguments[0])
    elif event in OPAQUE_EVENTS:
        record(use_all, folder)


def record(action: "Callable[[str], object]", target: "Any") -> None:
    # Recording uses files too.
    if get_ident() not in recording:
        recording.add(get_ident())
        try:
            action(os.fsdecode(target))
        except (OSError, TypeError, ValueError):
            pass  # It is a descriptor, whose file was recorded when it was opened, or the call itself will fail.
        finally:
            recording.discard(get_ident())


def remember(name: str) -> None:
    if name not in used:
        used[name] = files.describe(folder, name)


def use(path: str) -> "str | None":
    """Records a path and the folders that lead to it. Returns its name if it lies in the working folder."""
    global objection
    if "/.." in path:
        use(path.rpartition("/..")[0])
    real = os.path.realpath(path) + "/"
    home = next(filter(real.startswith, HOMES), None)
    if not home:
        for other in caller.get("paths", ()):
            if (path + "/").startswith(other) and files.identity(other) != (caller["identity"] or None):
                objection = f"`{path}` is in the program's own copy of its folder"
        return None
    name = parent = real[len(home) : -1]
    while parent:
        remember(parent)
        parent = os.path.dirname(parent)
    return name


def inspect(path: str) -> None:
    global objection
    if use(path) is not None and caller.get("reads_metadata"):
        objection = f"the program may read the times or permissions of `{path}`, which differ on a worker"


def use_all(path: str) -> None:
    """Records a file, or a folder with everything in it."""
    name = use(path)
    if name is not None and used.get(name, "folder") == "folder" and (prefix := name and name + "/") not in listed:
        listed.add(prefix)
        for found in files.names_below(folder, prefix):
            remember(found)


def use_database(path: str) -> None:
    global objection, uses_databases
    if not uses_databases:
        uses_databases = True
        for found in files.names_below(folder):
            if is_database(files.describe(folder, found)):
                remember(found)
    if path.startswith("file:"):
        from urllib.parse import unquote, urlsplit

        path = unquote(urlsplit(path).path)
    if (name := use(path)) and str(used[name]).startswith(files.WAL_DATABASE):
        objection = f"`{name}` uses a write-ahead log, which needs a writable folder"


def is_database(description: object) -> bool:
    return isinstance(description, str) and description.startswith(files.DATABASE)


@functools.lru_cache(1)
def has_opaque_module(_count: int) -> bool:
    paths = [str(vars(module).get("__file__")) for module in list(sys.modules.values()) if type(module) is type(sys)]
    roots = [root + "/" for root in (*packages, *kit_folders)]
    compiled = [path[len(root) :] for path in paths if path.endswith(".so") for root in roots if path.startswith(root)]
    owners = {path.partition("/")[0].partition(".")[0] for path in compiled}
    return not owners.issubset(TRANSPARENT) or any(name in sys.modules for name in OPAQUE_MODULES)


def differences() -> "Iterator[str]":
    entries, prefixes = caller["entries"], tuple(listed)
    yield from (name for name, found in list(used.items()) if found != entries.get(name))
    for name in entries.keys() - used.keys():
        if name.startswith(prefixes) or (uses_databases and is_database(entries[name])) or is_new_module(name):
            yield name


@functools.lru_cache(files.MAX_FILES)
def is_new_module(name: str) -> bool:
    """An import that finds nothing opens no file, so it cannot be noticed."""
    return name.endswith(".py") and not vars(os)["access"].original(folder + name, os.F_OK)


def reason_to_decline() -> str:
    """Returns why the results so far may differ from the caller's own, or an empty string."""
    if not caller:
        return ""
    if has_opaque_module(len(sys.modules)):
        record(use_all, folder)
    if not caller["is_complete"] and (listed or uses_databases or used.keys() - caller["entries"].keys()):
        return "not all of the program's files could be compared"
    name = max(differences(), default=None)
    return f"the program has changed the file `{name}`" if name else objection
