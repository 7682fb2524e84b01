"""The Python runtime. This file imports the modules that python.rs lists, and sets up the module search path.

`main` chooses between `threads`, which serves a handler, `processes`, which serves a script, `console`, which runs a program once, and
`check`, which tests it. In a sandbox, the process may have been forked from `parent`.
An idle replica must stay small, so the modules that it needs import only what is part of the interpreter, and everything else is
imported when a call needs it.
"""

import posix
import sys

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from importlib.machinery import ModuleSpec
    from types import CodeType, ModuleType
    from typing import Any

# Provided by start.py.
names: list[str] = globals()["names"]
compiled: "Callable[[str], CodeType]" = globals()["compiled"]

# Set by `configure`.
folder: str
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
}


class Mistake(Exception):
    """An error that the runtime explains, with a key of `texts.TEXTS` and the values of its placeholders."""

    def __init__(self, key: str, /, **values: object) -> None:
        self.key, self.values = key, values


def setting(name: str) -> str:
    """Returns an environment variable without importing `os`."""
    return posix.environ.get(name.encode(), b"").decode(errors="surrogateescape")


class Importer:
    """Finds and loads Bramble's own modules."""

    @classmethod
    def find_spec(cls, name: str, path: object = None, target: object = None) -> "ModuleSpec | None":
        spec: ModuleSpec | None = None
        if name in names:
            is_package = any(other.startswith(name + ".") for other in names)
            spec = sys.modules["_frozen_importlib"].ModuleSpec(name, cls, is_package=is_package)
        elif name in ("PIL", "gpiod", "numpy"):
            from _bramble.kit import prepare

            prepare(name)
        elif name in ADAPTERS:
            spec = sys.modules["_frozen_importlib_external"].PathFinder.find_spec(name, path)
            if spec and hasattr(spec.loader, "path"):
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
    global folder, initial_environment, packages, template, like_flask, like_openfaas
    folder, initial_environment = code + "/", dict(posix.environ)
    template = setting("handler_template")
    like_flask = template in ("python3-http", "python3-flask")
    like_openfaas = like_flask or template == "python3"
    packages = [path for path in setting("BRAMBLE_PYTHON_PACKAGES").split(":") if path]
    # The standard library comes first, so that neither an `email.py` nor an obsolete wheel of `typing` can break it.
    sys.path[:] = filter(None, [*standard_folders, *packages, code, *kit_folders])
