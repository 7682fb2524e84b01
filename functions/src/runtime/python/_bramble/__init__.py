"""The Python runtime. This file imports the modules that python.rs lists, and sets up the module search path.

`main` chooses between `threads`, which serves a handler, `processes`, which serves a script, `console`, which runs a program once, and
`check`, which tests it. In a sandbox, the process may have been forked from `parent`.
An idle replica must stay small, so the modules that it needs import only what is part of the interpreter, and everything else is
imported when a call needs it.
"""

import _imp
import posix
import sys

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Container
    from importlib.machinery import ModuleSpec
    from types import CodeType, ModuleType
    from typing import Any

# Provided by start.py.
names: list[str] = globals()["names"]
compiled: "Callable[[str], CodeType]" = globals()["compiled"]

# Set by `configure`.
folder: str
# The first entry of `sys.path`, where programs expect their own folder. Imports skip it.
first_entry: str
initial_environment: dict[bytes, bytes]
packages: list[str]
template: str
# Whether Flask's conventions apply.
like_flask: bool
like_openfaas: bool

TEXT = "text/plain; charset=utf-8"
HTML = "text/html; charset=utf-8"
# The watchdog's limit for the size of a response.
MAX_BYTES = 16 << 20

# For each of these modules, the runtime's module whose `adapt(module)` runs after it has been imported.
ADAPTERS = {
    "PIL.Image": "_bramble.pictures",
    "concurrent.futures.thread": "_bramble.calls",
    "gpiozero": "_bramble.kit",
    "matplotlib.figure": "_bramble.pictures",
    "matplotlib.pyplot": "_bramble.pictures",
    "pygal.graph.public": "_bramble.pictures",
    "smbus2.smbus2": "_bramble.buses",
    "spidev": "_bramble.buses",
}
# A function's own file or package takes precedence over these modules of the runtime.
REPLACEABLE = ("RPi", "RPi.GPIO", "smbus")


class Mistake(Exception):
    """An error that the runtime explains, with a key of `texts.TEXTS` and the values of its placeholders."""

    def __init__(self, key: str, /, **values: object) -> None:
        self.key, self.values = key, values


def setting(name: str) -> str:
    """Returns an environment variable without importing `os`."""
    return posix.environ.get(name.encode(), b"").decode(errors="surrogateescape")


def search(name: str, path: object, skipped: "Container[str]" = ()) -> "ModuleSpec | None":
    """Looks for a module's file in its package's `path`, or else in `sys.path`."""
    if path is None:
        path = [entry for entry in sys.path if entry is not first_entry and entry not in skipped]
    spec: ModuleSpec | None = sys.modules["_frozen_importlib_external"].PathFinder.find_spec(name, path)
    return spec


class Importer:
    """Loads Bramble's own modules, and finds those in `sys.path`."""

    @classmethod
    def find_spec(cls, name: str, path: object = None, target: object = None) -> "ModuleSpec | None":
        spec: ModuleSpec | None = None
        if name in REPLACEABLE and (spec := search(name, path, kit_folders)) and (spec.origin or name == "RPi"):
            return spec
        if name in names:
            is_package = any(other.startswith(name + ".") for other in names)
            spec = sys.modules["_frozen_importlib"].ModuleSpec(name, cls, is_package=is_package)
        elif name in ADAPTERS or (path is None and not _imp.is_builtin(name) and not _imp.is_frozen(name)):
            if name in ("PIL", "gpiod", "numpy"):
                from _bramble.kit import prepare

                prepare(name)
            spec = search(name, path)
            if name in ADAPTERS and spec and hasattr(spec.loader, "path"):
                cls.adapt_after_loading(spec.loader, ADAPTERS[name])
        return spec

    @staticmethod
    def adapt_after_loading(loader: "Any", adapter: str) -> None:
        execute = loader.exec_module

        def exec_module(module: "ModuleType") -> None:
            execute(module)
            __import__(adapter, fromlist=["adapt"]).adapt(module)

        loader.exec_module = exec_module

    @staticmethod
    def create_module(spec: object) -> None:
        return None

    @staticmethod
    def exec_module(module: "ModuleType") -> None:
        exec(compiled(module.__name__), module.__dict__)


in_console = bool(setting("BRAMBLE_CONSOLE"))
in_check = bool(setting("BRAMBLE_CONSOLE_CHECK"))
kit_folders = [path for path in setting("BRAMBLE_PYTHON_KIT").split(":") if path]
standard_folders = sys.path[:]
sys.meta_path.insert(0, Importer)


def configure(code: str) -> None:
    """Reads the settings of the function in the folder `code`, which is empty in a parent interpreter."""
    global folder, first_entry, initial_environment, packages, template, like_flask, like_openfaas
    folder, initial_environment = code + "/", dict(posix.environ)
    template = setting("handler_template") or "bramble"
    like_flask = template in ("python3-http", "python3-flask")
    like_openfaas = like_flask or template == "python3"
    packages = [path for path in setting("BRAMBLE_PYTHON_PACKAGES").split(":") if path]
    # This is equal to `code`, but a different object.
    first_entry = folder[:-1]
    # The standard library is searched first, so that neither an `email.py` nor an obsolete wheel of `typing` can break it.
    sys.path[:] = filter(None, [first_entry, *standard_folders, *packages, code, *kit_folders])
