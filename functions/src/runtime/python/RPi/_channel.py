"""Drives one pin of gpiozero's factory, which may be real or simulated. `GPIO` has already checked the arguments."""

import atexit
import functools
import os
import queue
import sys
import threading
import traceback
from collections.abc import Callable

from _bramble import Mistake, in_check, in_console, pins

if in_console:
    from _bramble import console
if in_check:
    from _bramble.check import clock, loops

Callback = Callable[[int], object]

# A noisy input must not fill the memory during a slow callback.
MAX_WAITING_EDGES = 1000


class Channel:
    """A pin from `setup` until `cleanup`. `name` is its number in the program's numbering scheme."""

    has_mentioned_pull = False

    def __init__(self, number: int, name: int) -> None:
        factory = pins.local_factory()
        self.number, self.name, self.pin = number, name, factory.pin(number)
        self.is_output = self.lacks_pull = False
        self.pull: str | None = None
        # As on the chip, the last level is remembered while the pin is an input.
        self.level = False
        self.detector: Detector | None = None
        # The console adds the GPIO number.
        self._label = "GPIO" if name == number else f"Pin {name} · GPIO"
        factory.show(self.pin, self)

    def make_output(self, level: "bool | None") -> None:
        self.level = self.level if level is None else level
        if not self.pin.frequency:
            self.pin.output_with_state(self.level)
        self.is_output, self.pull = True, None

    def make_input(self, pull: str) -> None:
        # Repeating this would release a simulated button.
        if pull != self.pull:
            self.stop_pulsing()
            self.pin.input_with_pull("up" if self.number in pins.PULLED_UP else pull)
            self.is_output, self.pull = False, pull
            is_on_panel = in_console and not in_check and hasattr(self.pin, "drive_low")
            self.lacks_pull = is_on_panel and self.pin.pull == "floating"

    def mention_missing_pull(self) -> None:
        """A simulation cannot know about a resistor on the breadboard."""
        if self.lacks_pull and not self.is_output and not Channel.has_mentioned_pull:
            Channel.has_mentioned_pull = True
            console.notify(Mistake("gpio-no-pull", pin=self.name))

    def read(self) -> int:
        self.mention_missing_pull()
        return int(self.pin.state >= 0.5)

    def write(self, level: bool) -> None:
        self.level = level
        if not self.pin.frequency:
            self.pin.state = level

    def pulse(self, frequency: float, share: float) -> None:
        if self.is_output:
            # Setting the frequency cuts the current pulse short.
            if frequency != self.pin.frequency:
                self.pin.frequency = frequency
            self.pin.state = share

    def stop_pulsing(self) -> None:
        if self.pin.frequency:
            self.pin.frequency, self.level = None, False

    def detect(self, edges: str, bounce_s: float) -> "Detector":
        self.mention_missing_pull()
        detector = self.detector or Detector(self.number, self.name)
        detector.bounce_s = bounce_s
        if self.pin.edges != edges:
            self.pin.edges = edges
        self.pin.when_changed, self.detector = detector.report, detector
        return detector

    def stop_detecting(self) -> None:
        if self.detector:
            self.detector.callbacks.clear()
            self.detector = self.pin.when_changed = None

    def close(self) -> None:
        self.stop_detecting()
        self.pin.close()


class Detector:
    """Reports an edge at once, and then ignores others for the bounce time. The kernel's debouncing would lose short presses."""

    def __init__(self, number: int, name: int) -> None:
        self.number, self.name = number, name
        self.bounce_s, self.last_edge = 0.0, float("-inf")
        self.callbacks: list[Callback] = []
        # False if only `wait_for_edge` has used it.
        self.is_added = False
        self.seen = threading.Event()

    def report(self, seconds: float, level: object) -> None:
        seconds = clock.now if in_check else seconds
        # If a check lets no time pass between two presses, it does not mean them as bouncing.
        if 0 < seconds - self.last_edge < self.bounce_s:
            return
        self.last_edge = seconds
        self.seen.set()
        if in_check:
            for callback in self.callbacks[:]:
                callback(self.name)
        elif self.callbacks and waiting.qsize() < MAX_WAITING_EDGES:
            waiting.put(self)

    def add(self, callback: Callback) -> None:
        if in_check:
            loops.has_callbacks = True
        else:
            start_calling_back()
        self.callbacks.append(callback)

    def take(self) -> bool:
        """Returns whether there has been an edge since the last time."""
        if in_check:
            loops.count_read(self.number)
        if was_seen := self.seen.is_set():
            self.seen.clear()
        return was_seen

    def wait(self, seconds: "float | None") -> bool:
        self.seen.clear()
        return loops.wait_for(self.number, self.seen, seconds) if in_check else self.seen.wait(seconds)


waiting: "queue.SimpleQueue[Detector]" = queue.SimpleQueue()


@functools.cache
def start_calling_back() -> None:
    threading.Thread(target=call_back, daemon=True).start()


def call_back() -> None:
    """Runs the callbacks of all pins one after another, which programs for rotary encoders rely on."""
    while True:
        detector = waiting.get()
        for callback in detector.callbacks[:]:
            try:
                callback(detector.name)
            except SystemExit as request:
                if in_console:
                    exit_program(request.code)
            except BaseException as error:
                if in_console:
                    console.print_traceback(error)
                else:
                    traceback.print_exc()


def exit_program(code: object) -> None:
    """Lets `exit()` in a callback end the program, whatever the main thread is waiting for."""
    if code is not None and not isinstance(code, int):
        print(code, file=sys.stderr)
    atexit._run_exitfuncs()
    console.flush_files()
    os._exit(code if isinstance(code, int) else int(code is not None))
