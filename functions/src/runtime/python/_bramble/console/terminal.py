"""Makes the commands `clear` and `cls` clear the console. The image has neither."""

import posix
import sys

from _bramble import ADAPTERS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

run_command = posix.system


def try_clearing(command: object) -> bool:
    """Clears the screen if the command asks for that, also as `cls||clear`. Returns whether it did."""
    text = command[0] if isinstance(command, (list, tuple)) and len(command) == 1 else command
    if not isinstance(text, str) or any(part.strip().lower() not in ("clear", "cls") for part in text.split("||")):
        return False
    if posix.isatty(1):
        posix.write(1, b"\x1b[H\x1b[2J")
    return True


def system(command: "Any") -> int:
    return 0 if try_clearing(command) else run_command(command)


def adapt(subprocess: "Any") -> None:
    start = subprocess.Popen.__init__

    def relay(process: object, args: object, *rest: object, **options: object) -> None:
        if try_clearing(args):
            # The caller still expects a process that succeeds.
            args, options["shell"] = [sys.executable, "-ISc", ""], False
        start(process, args, *rest, **options)

    subprocess.Popen.__init__ = relay


def install() -> None:
    # Under this name, `bramble.map` can send it to workers.
    system.__module__ = "posix"
    vars(posix)["system"] = system
    ADAPTERS["subprocess"] = __name__
