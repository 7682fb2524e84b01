"""Prepares the libraries of the kit when a function first imports them."""

import _imp
import os
from importlib.machinery import PathFinder

from _bramble import Mistake, kit_folders, setting

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any


class Explained(Mistake):
    """A mistake that a function may catch and print, as one of a library's own exceptions."""

    def __str__(self) -> str:
        from _bramble.texts import TEXTS

        return TEXTS[self.key].format_map(self.values)


class OtherPython(Explained, ImportError):
    """The node's library was compiled for another Python than the one in the function's image."""


def prepare(name: str) -> None:
    """Runs before a library with compiled code is imported, whether from the kit or from the function's packages."""
    # A thread for each core, each with its own buffers, would exceed a replica's memory limit.
    for variable in ("OPENBLAS_NUM_THREADS", "OMP_NUM_THREADS"):
        os.environ.setdefault(variable, "1")
    if setting("BRAMBLE_PYTHON_KIT_SUFFIX") not in ("", _imp.extension_suffixes()[0]):
        spec = PathFinder.find_spec(name)
        if spec and any(str(spec.origin).startswith(folder + "/") for folder in kit_folders):
            raise OtherPython("kit-other-python", module=name)


def adapt(gpiozero: "Any") -> None:
    """Makes Bramble's pin factory the default."""
    if not hasattr(gpiozero, "Device"):
        return  # It is the function's own file.
    original = gpiozero.Device._default_pin_factory

    def default_pin_factory() -> object:
        from _bramble import pins

        return pins.factory() or original()

    gpiozero.Device._default_pin_factory = staticmethod(default_pin_factory)
