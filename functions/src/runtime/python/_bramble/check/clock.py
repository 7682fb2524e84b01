"""Simulates the passing of time, so that a program's sleeps do not make a check slow."""

import functools
import sys
import time

from _bramble import folder

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from threading import Thread

    from _bramble.check.pins import SimulatedThread

# A program that uses pins often runs for ever. It counts as finished after this many sleeps, or this long in `pause()`.
MAX_SLEEPS = 1000
PAUSE_S = 60
# Assertions use the same clock as the program.
ASSERTIONS_FILE = "<check>"

# The seconds that have been skipped.
now = 0.0
# What to call, and when.
alarms: "dict[Callable[[], None], float]" = {}
sleeps = 0
on_endless: "Callable[[], object]"
# The assertions' thread, if they take turns with the program (see `loops`).
examiner: "SimulatedThread | None" = None


def is_examiner() -> bool:
    return examiner is not None and examiner.thread is sys.modules["threading"].current_thread()


def restart(action: "Callable[[], object]") -> None:
    """Starts counting sleeps. `action` is called if the program seems to run for ever."""
    global sleeps, on_endless
    sleeps, on_endless = 0, action


def advance(seconds: float) -> None:
    """Lets simulated time pass."""
    global now
    if examiner and is_examiner():
        examiner.wait(seconds)
        return
    end = now + seconds
    while alarms and alarms[(first := min(alarms, key=alarms.__getitem__))] <= end:
        now = alarms.pop(first)
        first()
    now = end


def skip(seconds: float) -> None:
    """Sleeps on the simulated clock."""
    global sleeps
    if not examiner or is_examiner():
        sleeps += 1
    if sleeps > MAX_SLEEPS and ("gpiozero" in sys.modules or "RPi.GPIO" in sys.modules):
        on_endless()
    advance(seconds)


def pause() -> None:
    while True:
        advance(PAUSE_S)
        if not examiner or is_examiner():
            on_endless()


def other_threads() -> "list[Thread]":
    """Returns the threads that the interpreter would wait for, except those of a pool, which never end by themselves."""
    if not (threading := sys.modules.get("threading")):
        return []
    others = (thread for thread in threading.enumerate() if thread is not threading.main_thread())
    return [thread for thread in others if not thread.daemon and not thread.name.startswith("ThreadPool")]


def is_called_by_program() -> bool:
    return sys._getframe(2).f_code.co_filename.startswith((folder, ASSERTIONS_FILE))


def install() -> None:
    real_sleep = time.sleep

    # Explanations of errors ignore functions with this name.
    @functools.wraps(real_sleep)
    def relay(seconds: float) -> None:
        threading = sys.modules.get("threading")
        # Threads take turns by sleeping, so their time must be real.
        is_alone = not threading or (threading.current_thread() is threading.main_thread() and not other_threads())
        if (is_alone or is_examiner()) and is_called_by_program() and isinstance(seconds, (int, float)) and seconds >= 0:
            skip(seconds)
        else:
            real_sleep(seconds)

    def shifted(read: "Callable[[], float]") -> "Callable[[], float]":
        return functools.wraps(read)(lambda: read() + (now if is_called_by_program() else 0))

    vars(time).update({name: shifted(getattr(time, name)) for name in ("time", "monotonic", "perf_counter")}, sleep=relay)
    for name in {"_signal", "signal"} & sys.modules.keys():
        vars(sys.modules[name])["pause"] = pause
