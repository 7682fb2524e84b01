"""Makes the function's own files reachable by all the names that handlers use for them."""

import builtins
import posix
import sys

from _bramble import REPLACEABLE, folder, in_console, like_openfaas, names, packages, search, setting, standard_folders
from _bramble.main import PACKAGE, entries

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator
    from types import ModuleType
    from typing import Any

# How a path that starts with the folder `function` appears in source code, once all quotes are double.
PATH_STARTS = (b'"function/', b"./function", b'"function"', b'"/function/"', b'+ "/function/', b" function/", b"}/function/")


def arrange() -> None:
    if PACKAGE == "function" and ((like_openfaas and not in_console) or any(map(names_function_folder, sources()))):
        try:
            if in_console:
                # A run's folder is writable, and links are never kept.
                posix.symlink(".", folder + "function")
            else:
                enter_mirror()
        except OSError:
            pass  # Without /tmp, only the short paths work.
    if not like_openfaas and (hidden := {name for name in own_modules() if is_hidden(name)}):
        prefer_own(hidden)


def sources(path: str = folder) -> "Iterator[bytes]":
    """Yields the contents of the function's Python files."""
    for entry in list(posix.scandir(path)):
        if entry.is_dir(follow_symlinks=False):
            yield from sources(entry.path)
        elif entry.name.endswith(".py") and entry.is_file():
            with open(entry.path, "rb") as file:
                yield file.read()


def names_function_folder(source: bytes) -> bool:
    source = source.replace(b"'", b'"')
    return any(start in source for start in PATH_STARTS)


def own_modules() -> set[str]:
    """Returns the names of the function's top-level modules and folders."""
    return {name.removesuffix(".py") for name in entries if name.endswith(".py") or "." not in name}


def enter_mirror() -> None:
    """Changes to a folder of links in which both `data.txt` and `function/data.txt` exist. The code's folder is read-only."""
    mirror = f"{setting('TMPDIR') or '/tmp'}/.bramble{folder[:-1].replace('/', '-')[-200:]}"
    try:
        posix.mkdir(mirror, 0o700)
    except FileExistsError:
        if posix.lstat(mirror).st_uid != posix.geteuid():
            raise
    for name, target in [("function", folder), *((name, folder + name) for name in entries)]:
        try:
            posix.symlink(target, f"{mirror}/{name}")
        except FileExistsError:
            pass  # Another interpreter has created it.
    posix.chmod(mirror, 0o500)
    posix.chdir(mirror)
    # Each call that writes files leads to a new folder of code, and /tmp is not emptied for that.
    home = mirror.rpartition("/")[0]
    for name in posix.listdir(home):
        if name.startswith(".bramble-") and is_dangling(f"{home}/{name}/function"):
            from _bramble.workspace import remove

            remove(f"{home}/{name}")


def is_dangling(link: str) -> bool:
    return posix.access(link, posix.F_OK, follow_symlinks=False) and not posix.access(link, posix.F_OK)


def initialise(package: "ModuleType") -> None:
    """Runs the function's `__init__.py`."""
    package.__file__ = file = folder + "__init__.py"
    try:
        with open(file, "rb") as source:
            exec(compile(source.read(), file, "exec", dont_inherit=True), vars(package))
    except BaseException:
        del package.__file__
        raise


def is_hidden(name: str) -> bool:
    """Returns whether a module earlier in the search path hides the function's own module of this name."""
    if name == "bramble" or name in sys.builtin_module_names or name in sys.modules:
        return False
    if name + ".py" not in entries and not posix.access(f"{folder}{name}/__init__.py", posix.F_OK):
        return False
    return (name in names and name not in REPLACEABLE) or search(name, standard_folders + packages) is not None


def prefer_own(hidden: set[str]) -> None:
    """Makes `import secrets` in the function's files find its own `secrets.py`, while libraries get the standard module."""
    original = builtins.__import__

    def load(name: str, globals: "Any" = None, locals: "Any" = None, fromlist: "Any" = (), level: int = 0) -> "Any":
        top = name.partition(".")[0]
        importer = str(globals.get("__file__")) if top in hidden and not level and globals else ""
        is_file = top + ".py" in entries
        if not importer.startswith(folder) or importer == f"{folder}{top}.py" or (is_file and top != name):
            return original(name, globals, locals, fromlist, level)
        found = original(f"{PACKAGE}.{name}", None, None, fromlist or ["__name__"])
        own = sys.modules[f"{PACKAGE}.{top}"]

        def standard(attribute: str) -> object:
            if attribute.startswith("__") or not hasattr(original(top), attribute):
                raise AttributeError(f"module {top!r} has no attribute {attribute!r}")
            return getattr(original(top), attribute)

        if is_file:
            # Code that was written for OpenFaaS expects the standard module, so the own one falls back to it.
            vars(own).setdefault("__getattr__", standard)
        return found if fromlist else own

    vars(builtins)["__import__"] = load
