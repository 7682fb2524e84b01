"""Makes and removes the private copy of a script's folder. `writes` decides when a call needs one, and the watchdog stores its changes.

Each call has the folder `INTERPRETER-CALL` in `writes.CALLS`, where INTERPRETER is the ID of the process that serves the calls.
"""

import _stat as stat
import _thread
import posix

from _bramble import folder, writes

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

# The copy is in memory, so larger files are only linked until the call changes them.
MAX_COPIED_BYTES = 64 << 10

lock = _thread.RLock()


def enter() -> None:
    """Makes the copy, unless another process of this call has done so, and moves into it."""
    with lock:
        if writes.is_copied:
            return
        writes.has_forked = False
        if not posix.access(writes.copy, posix.F_OK):
            create(writes.copy[:-1])
        here = writes.own_name(writes.real_getcwd())
        if here is not None:
            posix.chdir(writes.copy + here)
        writes.is_copied = True


def create(copy: str) -> None:
    home = copy.rpartition("/")[0]
    for path in writes.CALLS.rpartition("/")[0], writes.CALLS, home:
        try:
            posix.mkdir(path, 0o700)
        except FileExistsError:
            pass
    remove_abandoned()
    draft = f"{home}/{posix.getpid()}"
    try:
        copy_folder(folder, draft)
        if posix.access(writes.start + "function", posix.F_OK) and "function" not in posix.listdir(draft):
            posix.symlink(".", draft + "/function")
        writes.real_rename(draft, copy)
    except OSError:
        remove(draft)
        if not posix.access(copy, posix.F_OK):
            raise


def copy_folder(source: str, target: str) -> None:
    posix.mkdir(target)
    for entry in list(posix.scandir(source)):
        path = f"{target}/{entry.name}"
        if entry.is_dir(follow_symlinks=False):
            copy_folder(entry.path, path)
        elif entry.stat().st_size > MAX_COPIED_BYTES:
            posix.symlink(entry.path, path)
        else:
            copy_file(entry.path, path)


def copy_file(source: str, target: str) -> None:
    with open(source, "rb") as reader, open(target, "wb") as writer:
        while data := reader.read(1 << 16):
            writer.write(data)
    status = posix.stat(source)
    posix.chmod(target, stat.S_IMODE(status.st_mode) | stat.S_IWUSR)
    posix.utime(target, ns=(status.st_atime_ns, status.st_mtime_ns))


def make_writable(name: str) -> None:
    """Prepares a path within the working folder for a change."""
    with lock:
        enter()
        path = writes.copy + name
        try:
            is_linked = writes.real_readlink(path).startswith(folder) and stat.S_ISREG(posix.stat(path).st_mode)
        except OSError:
            return
        if is_linked:
            draft = f"{writes.copy[:-1]}.{posix.getpid()}"
            copy_file(path, draft)
            writes.real_rename(draft, path)


def make_all_writable(prefix: str = "") -> None:
    for entry in list(posix.scandir(writes.copy + prefix)):
        if entry.is_symlink():
            make_writable(prefix + entry.name)
        elif entry.is_dir():
            make_all_writable(f"{prefix}{entry.name}/")


def for_program(arguments: "list[Any]") -> "Any":
    """Completes the copy, and returns the arguments with their paths redirected to it."""
    try:
        enter()
        make_all_writable()
    except OSError:
        pass  # The program may only want to read.
    return rewritten(arguments) if writes.is_copied else arguments


def rewritten(value: "Any") -> "Any":
    if type(value) in (list, tuple):
        return type(value)(map(rewritten, value))
    text = writes.decoded(value) + "/"
    changed = text.replace(folder, writes.copy).replace(writes.start, writes.copy)
    return value if changed == text else changed[:-1]


def readable(name: str) -> str:
    """Returns where a file of the working folder is. The script must not notice that a large one is only linked."""
    try:
        if writes.real_readlink(writes.copy + name) == folder + name:
            return folder + name
    except OSError:
        pass
    return writes.copy + name


class Entry:
    """An entry of the copy, with the path by which the script knows it."""

    def __init__(self, entry: "Any", parent: str) -> None:
        self.entry, self.path = entry, f"{parent.removesuffix('/')}/{entry.name}"

    def __getattr__(self, name: str) -> object:
        return getattr(self.entry, name)

    def __fspath__(self) -> str:
        return self.path


class Listing:
    """The result of `os.scandir` for a redirected path. `pathlib` builds its own results from these entries."""

    def __init__(self, entries: "Any", parent: str) -> None:
        self.entries, self.parent, self.close = entries, parent, entries.close

    def __iter__(self) -> "Listing":
        return self

    def __next__(self) -> Entry:
        return Entry(next(self.entries), self.parent)

    __enter__ = __iter__

    def __exit__(self, *error: object) -> None:
        self.close()


def remove(path: str) -> None:
    """Removes a file or folder without following links. `shutil` would make every later fork slower."""
    try:
        if not stat.S_ISDIR(posix.lstat(path).st_mode):
            return posix.unlink(path)
        posix.chmod(path, 0o700)
        for name in posix.listdir(path):
            remove(f"{path}/{name}")
        posix.rmdir(path)
    except (OSError, RecursionError):
        pass  # `remove_abandoned` tries again once this interpreter has ended.


def remove_abandoned() -> None:
    """Removes the folders of interpreters that were killed, including an earlier one that had this process's ID."""
    try:
        names = posix.listdir(writes.CALLS)
    except OSError:
        return
    for name in names:
        owner = name.partition("-")[0]
        if owner == str(posix.getpid()) or not posix.access(f"/proc/{owner}", posix.F_OK):
            remove(f"{writes.CALLS}/{name}")
