"""The Python runtime. This file imports the modules that python.rs lists, and sets up the module search path."""

import posix
import sys

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from importlib.machinery import ModuleSpec
    from types import CodeType, ModuleType

    # Provided by start.py.
    names: list[str]
    compiled: Callable[[str], CodeType]
    folder: str


def setting(name: str) -> str:
    """Returns an environment variable without importing `os`."""
    return posix.environ.get(name.encode(), b"").decode(errors="surrogateescape")


class Importer:
    """Finds and loads Bramble's own modules."""

    @classmethod
    def find_spec(cls, name: str, path: object = None, target: object = None) -> "ModuleSpec | None":
        if name not in names:
            return None
        is_package = any(other.startswith(name + ".") for other in names)
        spec: ModuleSpec = sys.modules["_frozen_importlib"].ModuleSpec(name, cls, is_package=is_package)
        return spec

    @staticmethod
    def create_module(spec: object) -> None:
        return None

    @staticmethod
    def exec_module(module: "ModuleType") -> None:
        exec(compiled(module.__name__), module.__dict__)


packages = [path for path in setting("BRAMBLE_PYTHON_PACKAGES").split(":") if path]
kit = [path for path in setting("BRAMBLE_PYTHON_KIT").split(":") if path]
# The function's own files come after the standard library, so that an `email.py` cannot break `urllib`.
sys.path = [*packages, *sys.path, folder[:-1], *kit]
sys.meta_path.insert(0, Importer)
