"""Lets assertions test a program that waits for its buttons in a loop.

Such a program must keep running after a press. So the assertions get a thread, which takes turns with it on the simulated clock.
"""

import ast
import atexit
import collections
import linecache
import signal
import threading
from collections.abc import Callable
from types import FrameType, ModuleType
from typing import Any

from _bramble import folder
from _bramble.check import clock

# A loop that polls without sleeping takes this long for this many reads.
POLL_S, POLL_READS = 0.01, 50
# A program counts as polling after this many reads of one pin.
MIN_READS = 10
# A press lasts until the program reads the pin, but no longer than this. The program then has a moment to react.
MAX_UNNOTICED_S, REACTION_S = 10, 0.05
# The processor time between looks for an empty loop.
INSPECTION_S = 0.2

reads: "collections.Counter[int]" = collections.Counter()
# The time of the latest read, and the number of reads at that time.
burst = 0.0, 0
# Whether the program has given RPi.GPIO a callback.
has_callbacks = False


def is_program() -> bool:
    return threading.current_thread() is threading.main_thread()


def count_read(number: int) -> None:
    global burst
    if is_program():
        burst = clock.now, burst[1] + 1 if burst[0] == clock.now else 1
        if burst[1] >= POLL_READS:
            clock.skip(POLL_S)
        reads[number] += 1


def wait_for(number: int, edge: threading.Event, seconds: "float | None") -> bool:
    if not is_program():
        return edge.wait(seconds)
    end = float("inf") if seconds is None else clock.now + seconds
    # A wait with a timeout counts as a single sleep.
    let_pass = clock.skip if seconds is None else clock.advance
    clock.skip(0)
    while not edge.is_set() and clock.now < end:
        let_pass(min(POLL_S, end - clock.now))
        reads[number] += 1
    return edge.is_set()


def simulate_waits(gpiozero: ModuleType) -> None:
    """Makes `wait_for_press` and its other names wait on the simulated clock."""

    def simulated(original: Callable[..., bool], event: str) -> Callable[..., bool]:
        def wait(device: Any, timeout: "float | None" = None) -> bool:
            number = getattr(getattr(device, "pin", None), "_number", None)
            return original(device, timeout) if number is None else wait_for(number, getattr(device, event), timeout)

        return wait

    base = gpiozero.EventsMixin
    events = {base.wait_for_active: "_active_event", base.wait_for_inactive: "_inactive_event"}
    for kind in vars(gpiozero).values():
        if isinstance(kind, type) and issubclass(kind, base):
            for name, method in list(vars(kind).items()):
                if name.startswith("wait_for_") and method in events:
                    setattr(kind, name, simulated(method, events[method]))


def examine(conclude: Callable[[], object]) -> None:
    """Starts the assertions for an endless program. Returns only if it polls."""
    from _bramble.check.pins import SimulatedThread

    if max(reads.values(), default=0) < MIN_READS:
        conclude()
    clock.examiner = SimulatedThread(conclude)
    clock.examiner.start()


def let_program_notice(number: int) -> None:
    if clock.is_examiner():
        before, end = reads[number], clock.now + MAX_UNNOTICED_S
        while 0 < before == reads[number] and clock.now < end:
            clock.advance(POLL_S)
        clock.advance(REACTION_S)


def watch_for_empty_loop() -> None:
    """Makes `while True: pass` count as `pause()`."""
    if is_program():
        signal.signal(signal.SIGVTALRM, pause_if_idle)
        signal.setitimer(signal.ITIMER_VIRTUAL, INSPECTION_S, INSPECTION_S)
        atexit.register(signal.setitimer, signal.ITIMER_VIRTUAL, 0)


def pause_if_idle(_signal: int, frame: "FrameType | None") -> None:
    if not frame or not frame.f_code.co_filename.startswith(folder):
        return
    for node in ast.walk(ast.parse("".join(linecache.getlines(frame.f_code.co_filename)))):
        if isinstance(node, ast.While) and isinstance(node.test, ast.Constant):
            is_empty = all(isinstance(step, (ast.Pass, ast.Continue)) for step in node.body)
            if is_empty and frame.f_lineno in range(node.lineno, node.body[-1].lineno + 1):
                clock.pause()
