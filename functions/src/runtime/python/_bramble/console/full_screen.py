"""Gives `curses` the usual 24 rows of 80 columns in the portal, whose console is often narrower.

The portal resizes the terminal when a program switches to the full screen, but `curses` reads the size before it switches.
"""

import posix
import sys
import time

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

# `ROWS` in web/static/console/screen.js. Any other terminal of this height only delays the program's start.
PORTAL_ROWS = 40
WAIT_SECONDS = 2


def may_be_portal() -> bool:
    return posix.isatty(1) and posix.get_terminal_size(1).lines == PORTAL_ROWS


def adapt(curses: "Any") -> None:
    if not hasattr(curses, "initscr"):
        return  # The program has its own module of this name.
    start = curses.initscr

    def initscr() -> object:
        if may_be_portal():
            sys.stdout.flush()
            posix.write(1, b"\x1b[?1049h")
            deadline = time.monotonic() + WAIT_SECONDS
            while may_be_portal() and time.monotonic() < deadline:
                time.sleep(0.02)
        return start()

    curses.initscr = initscr
