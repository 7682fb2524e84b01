"""Records which modules and variables the parent's imports depend on."""

import builtins
import posix
import sys

from _bramble import ADAPTERS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

machinery = vars(sys.modules["_frozen_importlib"])
real_import, real_load = builtins.__import__, machinery["_find_and_load"]

# The modules that each module imports. The empty name stands for the parent itself.
needs: dict[str, set[str]] = {"": set()}
# The modules that are being imported, innermost last.
stack = [""]
# The modules that could not be imported. A function may have them.
missing: set[str] = set()
variables_read: set[bytes] = set()
# The module that added each entry of `sys.meta_path`.
finders: "dict[Any, str]" = dict.fromkeys(sys.meta_path, "")
# These adapters treat scripts and handlers differently, so they run in the fork.
POSTPONED = {name: adapter for name, adapter in ADAPTERS.items() if adapter == "_bramble.pictures"}


def status(field: str) -> int:
    with open("/proc/self/status", "rb") as file:
        return int(file.read().partition(f"\n{field}:".encode())[2].split(None, 1)[0])


def set_environment(variables: dict[bytes, bytes]) -> None:
    # Python sets `LC_CTYPE` itself when it starts.
    for name in posix.environ.keys() - variables.keys() - {b"LC_CTYPE"}:
        posix.unsetenv(name)
        del posix.environ[name]
    for name, value in variables.items():
        if posix.environ.get(name) != value:
            posix.putenv(name, value)
            posix.environ[name] = value


class Environment(dict[bytes, bytes]):
    def __getitem__(self, name: bytes) -> bytes:
        variables_read.add(name)
        return super().__getitem__(name)


class Recording:
    """Records the imports in a `with` block, and undoes their changes to the environment."""

    earlier: set[str] = set()

    def __enter__(self) -> None:
        Recording.earlier = set(sys.modules)
        self.variables = dict(posix.environ)
        self.use(Environment(self.variables), record_import, record_load)
        for name in POSTPONED:
            del ADAPTERS[name]

    def __exit__(self, *error: object) -> None:
        set_environment(self.variables)
        self.use(self.variables, real_import, real_load)
        ADAPTERS.update(POSTPONED)

    @staticmethod
    def use(variables: dict[bytes, bytes], importer: object, loader: object) -> None:
        vars(posix)["environ"], vars(builtins)["__import__"], machinery["_find_and_load"] = variables, importer, loader
        if os := sys.modules.get("os"):
            os.environ._data = os.environb._data = variables


def record_import(name: str, globals: "Any" = None, locals: "Any" = None, fromlist: "Any" = (), level: int = 0) -> object:
    """Sees every `import` statement, even if its module is already loaded."""
    module = real_import(name, globals, locals, fromlist, level)
    name = module.__name__ if level else name
    needs[stack[-1]].update(sys.intern(found) for found in (name, *(f"{name}.{part}" for part in fromlist or ())) if found in needs)
    return module


def record_load(name: str, importer: object) -> object:
    """Sees every module that is loaded, even without an `import` statement."""
    record_additions()
    name = sys.intern(name)
    needs[stack[-1]].add(name)
    if name in sys.modules:
        return real_load(name, importer)
    needs.setdefault(name, {sys.intern(name.rpartition(".")[0] or name)})
    stack.append(name)
    try:
        return real_load(name, importer)
    except ImportError:
        missing.add(name)
        raise
    finally:
        record_additions()
        stack.pop()


def record_additions() -> None:
    """Records the finders and the aliases, such as `os.path`, that the current module has just added."""
    owner = stack[-1]
    for finder in sys.meta_path:
        finders.setdefault(finder, owner)
    for name in reversed(sys.modules):
        if name != owner:
            if name in needs or name in Recording.earlier:
                break
            needs[owner].add(name)
            needs[name] = {owner}
