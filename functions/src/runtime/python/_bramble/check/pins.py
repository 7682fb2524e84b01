"""Records what a program does with the simulated pins, and lets assertions press its buttons."""

import sys
import threading
from typing import Any

from _bramble.check import clock, loops

# A PWM pin can change thousands of times.
MAX_CHANGES = 10_000


class History:
    """The changes of one output pin, which starts switched off."""

    def __init__(self) -> None:
        self.value: float = 0
        self.values: list[float] = []
        self.times: list[float] = []
        self.released: float | None = None

    def changes(self) -> list[tuple[float, float]]:
        """Returns the times and values. Releasing a pin also switches it off, unless it was only just set."""
        changes = list(zip(self.times, self.values, strict=True))
        if self.value and self.released is not None and self.released > self.times[-1]:
            changes.append((self.released, 0))
        return changes

    def record(self, value: float) -> None:
        if value != self.value:
            self.value = int(value) if value in (0, 1) else value
            if len(self.values) < MAX_CHANGES:
                self.values.append(self.value)
                self.times.append(round(clock.now, 6))


histories: dict[int, History] = {}
in_use: dict[int, Any] = {}


def pin(number: int) -> History:
    return histories.setdefault(number, History())


def set_button(number: int, is_pressed: bool) -> None:
    if (found := in_use.get(number)) and found.function == "input":
        (found.drive_low if is_pressed == (found.pull == "up") else found.drive_high)()
        loops.let_program_notice(number)


class Recorder:
    """Takes the place of the console's panel."""

    def __init__(self) -> None:
        for name in "gpiozero.output_devices", "gpiozero.boards":
            vars(sys.modules[name])["GPIOThread"] = SimulatedThread
        loops.watch_for_empty_loop()
        loops.simulate_waits(sys.modules["gpiozero"])

    def add(self, pin: Any, device: Any) -> None:
        in_use[pin._number] = pin

    def remove(self, pin: Any) -> None:
        in_use.pop(pin._number, None)
        if history := histories.get(pin._number):
            history.released = round(clock.now, 6)

    def refresh(self) -> None:
        for number, found in in_use.copy().items():
            if found.function == "output":
                pin(number).record(found.state)


class SimulatedThread:
    """A thread that takes turns with the program on the simulated clock. It replaces the one behind gpiozero's `blink` and `pulse`."""

    def __init__(self, target: Any, args: tuple[Any, ...] = ()) -> None:
        self.target, self.args = target, args
        # gpiozero sleeps with `stopping.wait`.
        self.stopping, self.is_stopping = self, False
        self.resumed, self.paused = threading.Semaphore(0), threading.Semaphore(0)

    def start(self) -> None:
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()
        self.paused.acquire()

    def run(self) -> None:
        try:
            self.target(*self.args)
        finally:
            self.paused.release()

    def wait(self, seconds: float) -> bool:
        if not self.is_stopping:
            clock.alarms[self.resume] = clock.now + seconds
            self.paused.release()
            self.resumed.acquire()
        return self.is_stopping

    def resume(self) -> None:
        self.resumed.release()
        self.paused.acquire()

    def stop(self) -> None:
        self.is_stopping = True
        # A thread cannot run again once the interpreter is exiting.
        if clock.alarms.pop(self.resume, None) is not None and not sys.is_finalizing():
            self.resume()

    def join(self) -> None:
        while (due := clock.alarms.get(self.resume)) is not None:
            clock.skip(due - clock.now)
