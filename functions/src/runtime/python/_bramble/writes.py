"""Notices when a call of a script first writes to its folder or starts a program, so that other calls pay for neither.

A replica cannot mount anything, so the functions that take paths are wrapped instead. Once `workspace` has copied the folder, they
redirect its paths to the copy. The script keeps seeing the original paths, in `__file__` and in `os.getcwd()`.
"""

import posix
import sys

from _bramble import ADAPTERS, folder, setting

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

CALLS = f"{setting('TMPDIR') or '/tmp'}/.bramble/calls"
WRITE_FLAGS = posix.O_WRONLY | posix.O_RDWR | posix.O_CREAT | posix.O_TRUNC
# Common commands that need no copy, unless the shell redirects or combines them.
HARMLESS = "cat clear cls date echo grep head hostname ls pwd sleep tail true uname wc whoami".split()

real_access, real_getcwd, real_readlink, real_rename = posix.access, posix.getcwd, posix.readlink, posix.rename
# Where scripts start, which is either the code's folder or the mirror that `layout` has made of it.
start = real_getcwd() + "/"
# The path of this call's copy, with a final slash. It is empty outside a call.
copy = ""
is_copied = False
# After a fork, another process may make the copy.
has_forked = False
# Runs before the call starts its first process.
on_first_process: "Callable[[], None] | None" = None
# The wrappers that `suspend` has removed, each with its namespace and name.
suspended: "list[tuple[dict[str, Any], str, Wrapper]]" = []
is_wrapped = False


def uses_copy() -> bool:
    if has_forked and not is_copied and real_access(copy, posix.F_OK):
        from _bramble.workspace import enter

        enter()
    return is_copied


def decoded(path: "Any") -> str:
    """Returns a path as a string, or an empty string for any other value."""
    path = posix.fspath(path) if hasattr(path, "__fspath__") else path
    return path if isinstance(path, str) else path.decode(errors="surrogateescape") if isinstance(path, bytes) else ""


def own_name(path: str) -> "str | None":
    """Returns an absolute path relative to the working folder, or None if it lies outside."""
    parts: list[str] = []
    for part in path.split("/"):
        if part == "..":
            del parts[-1:]
        elif part not in ("", "."):
            parts.append(part)
    path = "/".join(["", *parts, ""])
    return next((path[len(root) : -1] for root in (folder, start, copy) if path.startswith(root)), None)


def redirected(path: "Any", is_write: bool, directory: "int | None" = None) -> "Any":
    """Returns the path to use instead. A relative path starts at the descriptor `directory`, if there is one."""
    text = decoded(path)
    is_relative = not text.startswith("/")
    if not text or (is_relative and not is_write and directory is not None):
        return path
    if is_relative:
        text = f"{real_getcwd() if directory is None else real_readlink(f'/proc/self/fd/{directory}')}/{text}"
    name = own_name(text)
    if name is None:
        return path
    from _bramble.workspace import make_writable, readable

    if is_write:
        make_writable(name)
    target = copy + name if is_write else readable(name)
    if is_relative and directory is None and target.startswith(copy):
        return path
    return target.encode(errors="surrogateescape") if isinstance(path, bytes) else target


def original(path: "Any") -> "Any":
    """Returns the path by which the script knows a file of the copy."""
    return start[:-1] + path[len(copy) - 1 :] if is_copied and isinstance(path, str) and (path + "/").startswith(copy) else path


def before_process() -> None:
    global on_first_process
    action, on_first_process = on_first_process, None
    if action:
        action()


def before_fork() -> None:
    global has_forked
    has_forked = bool(copy)
    before_process()


# Each rule changes the arguments of a function in place.


def paths(*names: str, is_write: "Callable[..., object]") -> "Callable[..., None]":
    """Returns the rule for a function whose first parameters are paths. An empty name skips a parameter."""

    def rule(args: "list[Any]", options: "dict[str, Any]") -> None:
        is_writing = bool(is_write(*args[1:2], **options))
        if uses_copy() or is_writing:
            for index, name in enumerate(names):
                directory = options.get(name + "_dir_fd", options.get("dir_fd"))
                if name in options:
                    options[name] = redirected(options[name], is_writing, directory)
                elif name and index < len(args):
                    args[index] = redirected(args[index], is_writing, directory)

    return rule


def always(*args: object, **options: object) -> bool:
    return True


def never(*args: object, **options: object) -> bool:
    return False


def mode_writes(mode: object = "r", **options: object) -> object:
    return isinstance(mode, str) and mode.strip("rbt")


def flags_write(flags: object = 0, **options: object) -> object:
    return isinstance(flags, int) and flags & WRITE_FLAGS


def database(args: "list[Any]", options: "dict[str, Any]") -> None:
    """SQLite keeps its file open, so the copy is needed before any statement is known."""
    if not args and "database" in options:
        args.append(options.pop("database"))
    name = decoded(args[0]) if args else ""
    if name.startswith("file:"):
        path, mark, query = name[5:].partition("?")
        is_write = not {"mode=ro", "mode=memory", "immutable=1"} & set(query.split("&"))
        if path != ":memory:" and (uses_copy() or is_write):
            args[0] = f"file:{redirected(path, is_write)}{mark}{query}"
    elif name not in ("", ":memory:"):
        args[0] = redirected(args[0], True)


def program(args: "list[Any]", options: object) -> None:
    """Another program may write anywhere, so it needs a complete copy."""
    before_process()
    command = " ".join(map(decoded, args[0] if args and isinstance(args[0], (list, tuple)) else args[:1]))
    is_harmless = command.partition(" ")[0].rpartition("/")[2] in HARMLESS and not set(command) & set(">|;&`(\n")
    if uses_copy() or not is_harmless:
        from _bramble.workspace import for_program

        args[:] = for_program(args)


class Wrapper:
    """Stands in for a built-in function. Unlike a Python function, it does not become a method when a class stores it."""

    def __init__(self, module: "Any", name: str, rule: "Callable[..., None] | None") -> None:
        self.__wrapped__, self.rule = getattr(module, name), rule
        self.__module__, self.__doc__ = module.__name__, self.__wrapped__.__doc__
        self.__name__ = self.__qualname__ = name

    def relay(self, /, *args: "Any", **options: "Any") -> "Any":
        try:
            is_read = self.rule is READS or (self.rule is OPENS and args[1:2] in ((), ("r",), ("rb",)) and "mode" not in options)
            if not copy or (is_read and not is_copied and not has_forked):
                return self.__wrapped__(*args, **options)
            if not self.rule:
                return original(self.__wrapped__(*args, **options))
            changed = list(args)
            self.rule(changed, options)
            result = self.__wrapped__(*changed, **options)
            if self.__name__ == "scandir" and args and changed[0] is not args[0] and isinstance(changed[0], str):
                from _bramble.workspace import Listing

                return Listing(result, decoded(args[0]))
            return result
        except BaseException as error:
            if isinstance(error, OSError) and error.filename:
                error.filename = original(error.filename)
            # Leaves this frame out of the traceback.
            error.__traceback__ = error.__traceback__ and error.__traceback__.tb_next
            raise

    __call__ = relay

    def __repr__(self) -> str:
        return repr(self.__wrapped__)

    def __reduce__(self) -> str:
        return self.__name__


READS = paths("path", is_write=never)
OPENS = paths("file", is_write=mode_writes)
# The rules by module and function. A function without a rule returns a path.
RULES: "dict[str, dict[str, Callable[..., None] | None]]" = {
    "posix": {
        "access chdir getxattr listdir listxattr lstat readlink scandir stat": READS,
        "chmod mkdir mkfifo remove rmdir setxattr truncate unlink utime": paths("path", is_write=always),
        "link rename replace": paths("src", "dst", is_write=always),
        "symlink": paths("", "dst", is_write=always),
        "open": paths("path", is_write=flags_write),
        "execv execve posix_spawn posix_spawnp system": program,
        "getcwd": None,
    },
    "_io": {"open": OPENS},
    # These libraries open files or start programs in their machine code.
    "cv2": {"imread": paths("filename", is_write=never), "imwrite": paths("filename", is_write=always)},
    "dbm.gnu": {"open": paths("filename", is_write=mode_writes)},
    "dbm.ndbm": {"open": paths("filename", is_write=mode_writes)},
    "multiprocessing.util": {"spawnv_passfds": program},
    "sqlite3.dbapi2": {"connect": database},
    "subprocess": {},
}


def adapt(module: "Any") -> None:
    for names, rule in RULES[module.__spec__.name].items():
        vars(module).update({name: Wrapper(module, name, rule) for name in names.split() if hasattr(module, name)})
    if module.__name__ == "subprocess":
        execute = module.Popen._execute_child

        def relay(process: object, *args: object) -> None:
            changed = list(args)
            if copy:
                program(changed, None)
            execute(process, *changed)

        module.Popen._execute_child = relay


def install() -> None:
    """Wraps the functions once, for all calls. It must run before `os` or any library has imported them."""
    global start, is_wrapped
    start = real_getcwd() + "/"
    ADAPTERS.update({name: __name__ for name in RULES if name not in sys.modules})
    while suspended:
        namespace, name, wrapper = suspended.pop()
        namespace[name] = wrapper
    if not is_wrapped:
        is_wrapped = True
        posix.register_at_fork(before=before_fork)
        for name in RULES.keys() & sys.modules.keys():
            adapt(sys.modules[name])
        for name in "builtins", "io":
            vars(sys.modules[name])["open"] = sys.modules["_io"].open


def suspend() -> None:
    """Gives all modules the real functions until the next `install`. A wrapper that is stored elsewhere only passes calls on."""
    for name in RULES:
        ADAPTERS.pop(name, None)
    for namespace in map(vars, list(sys.modules.values())):
        for name, value in list(namespace.items()):
            if type(value) is Wrapper:
                suspended.append((namespace, name, value))
                namespace[name] = value.__wrapped__
    for name, functions in vars(sys.modules["os"]).items():
        if name.startswith("supports_") and isinstance(functions, set):
            functions.update([function.__wrapped__ for function in functions if type(function) is Wrapper])
