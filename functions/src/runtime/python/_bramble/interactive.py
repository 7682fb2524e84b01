"""Provides `exit`, `quit` and `help`, which the interpreter lacks without the module `site`."""

import builtins
import sys


def leave(code: "str | int | None" = None) -> None:
    sys.exit(code)


def show_help(*topic: object) -> None:
    import pydoc

    # The image has no pager.
    vars(pydoc)["pager"] = pydoc.plainpager
    pydoc.help(*topic)


def install() -> None:
    vars(builtins).update(exit=leave, quit=leave, help=show_help)
