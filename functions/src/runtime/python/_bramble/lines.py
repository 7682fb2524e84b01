"""A pin factory for gpiozero that uses the kernel's GPIO character device, through version 2 of libgpiod."""
# mypy: disable-error-code="import-not-found, import-untyped, misc"

import errno
import glob
import os
import select
import signal
import sys
import threading
import time
import traceback
from contextlib import ExitStack
from datetime import timedelta
from typing import Any

import gpiod
from gpiozero import exc
from gpiozero.pins.local import LocalPiFactory, LocalPiPin

from _bramble import Mistake, in_console, setting
from _bramble.kit import Explained
from _bramble.pins import HEADER, PATIENCE, PULLED_UP, NoPins, TakingTurns, users

if not hasattr(gpiod, "LineSettings"):
    raise NoPins("pins-old-library")

Bias, Direction, Edge, Value = gpiod.line.Bias, gpiod.line.Direction, gpiod.line.Edge, gpiod.line.Value
PULLS = {"floating": Bias.DISABLED, "up": Bias.PULL_UP, "down": Bias.PULL_DOWN}
EDGES = {"none": Edge.NONE, "rising": Edge.RISING, "falling": Edge.FALLING, "both": Edge.BOTH}

# The labels of the chips behind the header, each with the revision of a typical board: a Pi 3, 4 and 5.
BOARDS = {"pinctrl-bcm2835": "a02082", "pinctrl-bcm2711": "c03111", "pinctrl-rp1": "c04170"}

CONSUMER = "gpiozero"
# Stopping a run interrupts it, and kills it a second later. Its outputs are switched off shortly before that.
CLEANUP_S = 0.7
# By default, a busy loop in the program would delay each edge of a PWM signal by 5 ms.
PWM_SWITCH_INTERVAL_S = 0.0001


class InUse(Explained, exc.GPIOPinInUse):
    """Another process has the pin."""


class NotOnHeader(Explained, exc.PinInvalidPin):
    """The line is not one of the header's pins."""


class LineFactory(TakingTurns, LocalPiFactory):
    """Provides the pins of the header, whose chip is one of `paths`."""

    def __init__(self, paths: list[str]) -> None:
        super().__init__()
        self.pin_class = LinePin
        is_main = threading.current_thread() is threading.main_thread()
        if in_console and is_main and signal.getsignal(signal.SIGINT) is signal.default_int_handler:
            signal.signal(signal.SIGINT, self._interrupt)
        for path in paths:
            try:
                self.chip = gpiod.Chip(path)
            except PermissionError:
                raise NoPins("pins-no-permission", path=path) from None
            if self.chip.get_info().label in BOARDS:
                return
            self.chip.close()
        raise NoPins("pins-other-board")

    def _interrupt(self, *args: object) -> None:
        threading.Thread(target=self._suspend_outputs, daemon=True).start()
        raise KeyboardInterrupt

    def _suspend_outputs(self) -> None:
        """Keeps a program that ignores the interrupt from leaving a motor running. If it was only Ctrl+C, the outputs come back."""
        time.sleep(CLEANUP_S)
        with ExitStack() as restore:
            for pin in list(self.pins.values()):
                restore.enter_context(pin._lock)
                if pin._request is not None and pin._function == "output":
                    pin._request.reconfigure_lines({pin._number: gpiod.LineSettings(direction=Direction.INPUT)})
                    restore.callback(pin._configure)
            time.sleep(1)

    def show(self, pin: Any, device: Any) -> None:
        """Only simulated pins appear in the console."""

    def _get_spi_class(self, shared: bool, hardware: bool) -> Any:
        return super()._get_spi_class(shared, hardware and bool(glob.glob("/dev/spidev*")))

    def _get_revision(self) -> int:
        return int(os.environ.get("BRAMBLE_BOARD_REVISION") or BOARDS[self.chip.get_info().label], 16)


class LinePin(LocalPiPin):
    """A pin that holds its line from its first use until it is closed."""

    def __init__(self, factory: LineFactory, spec: Any) -> None:
        super().__init__(factory, spec)
        if self._number not in HEADER:
            raise NotOnHeader("pins-not-on-header", pin=self._number)
        # The kernel does not give a pin back to the bus. These pins stay usable, because gpiozero's tutorials use them.
        if self._number in PULLED_UP and in_console and setting("BRAMBLE_I2C_ALLOWED"):
            from _bramble.console import notify

            notify(Mistake("pins-stop-i2c", pin=self._number))
        # Guards all fields, and wakes the PWM thread.
        self._lock = threading.Condition(threading.RLock())
        self._request: Any = None
        self._pulser: threading.Thread | None = None
        # The pipe that stops the thread that waits for edges.
        self._stop_watching: int | None = None
        self._forget()

    def _forget(self) -> None:
        self._function, self._edges = "input", "both"
        self._pull = "up" if self._number in PULLED_UP else "floating"
        self._level = 0.0
        self._frequency: float | None = None
        self._bounce: float | None = None

    def _line(self) -> Any:
        """Returns the request for the line, leaving the pin as it is. Waits if another interpreter still has it."""
        chip, deadline = self.factory.chip, time.monotonic() + PATIENCE
        while self._request is None:
            try:
                self._request = chip.request_lines({self._number: gpiod.LineSettings()}, consumer=CONSUMER)
            except OSError as error:
                if error.errno != errno.EBUSY:
                    raise
                holder = chip.get_line_info(self._number).consumer
                if holder not in (CONSUMER, None, "") or time.monotonic() > deadline:
                    raise InUse("pins-in-use", pin=self._number) from None
                time.sleep(0.02)
        return self._request

    def _configure(self) -> None:
        if self._function == "output":
            settings = gpiod.LineSettings(direction=Direction.OUTPUT, output_value=Value.ACTIVE if self._level else Value.INACTIVE)
        else:
            settings = gpiod.LineSettings(direction=Direction.INPUT, bias=PULLS[self._pull])
            if self._stop_watching is not None and self._edges != "none":
                settings.edge_detection, settings.debounce_period = EDGES[self._edges], timedelta(seconds=self._bounce or 0)
        self._line().reconfigure_lines({self._number: settings})

    def _write(self, level: float) -> None:
        self._line().set_value(self._number, Value.ACTIVE if level else Value.INACTIVE)

    def close(self) -> None:
        with self._when_changed_lock, self._lock:
            self._when_changed = self._pulser = None
            self._lock.notify_all()
            self._end_watching()
            self._forget()
            try:
                if self._request is not None:
                    try:
                        # Not every kernel stops driving a line that is released.
                        self._configure()
                    finally:
                        request, self._request = self._request, None
                        request.release()
            finally:
                users.pop(self, None)

    def output_with_state(self, state: float) -> None:
        with self._lock:
            self._function, self._level = "output", bool(state)
            self._configure()

    def _get_function(self) -> str:
        return self._function

    def _set_function(self, value: str) -> None:
        if value not in ("input", "output"):
            raise exc.PinInvalidFunction(f"invalid function {value!r} for pin {self!r}; use 'input' or 'output'")
        with self._lock:
            if value == "input":
                self._set_frequency(None)
            elif self._function == "input":
                self._level = self._get_state()
            self._function = value
            self._configure()

    def _get_state(self) -> float:
        with self._lock:
            return self._level if self._function == "output" else int(self._line().get_value(self._number) == Value.ACTIVE)

    def _set_state(self, value: float) -> None:
        with self._lock:
            if self._function == "input":
                raise exc.PinSetInput(f"pin {self!r} is an input, so its state cannot be set")
            if not 0 <= value <= 1:
                raise exc.PinInvalidState(f"invalid state {value!r} for pin {self!r}; use a value from 0 to 1")
            was_steady, self._level = self._level in (0, 1), value if self._frequency else bool(value)
            if self._level in (0, 1):
                self._write(self._level)
            if was_steady:
                self._lock.notify_all()

    def _get_pull(self) -> str:
        return self._pull

    def _set_pull(self, value: str) -> None:
        if value not in PULLS:
            raise exc.PinInvalidPull(f"invalid pull {value!r} for pin {self!r}; use 'up', 'down' or 'floating'")
        with self._lock:
            if self._function != "input":
                raise exc.PinFixedPull(f"pin {self!r} is an output, so it has no pull")
            if value != "up" and self._number in PULLED_UP:
                raise exc.PinFixedPull(f"pin {self!r} has a fixed pull-up resistor; use pull_up=True or another pin")
            self._pull = value
            self._configure()

    def _get_frequency(self) -> "float | None":
        return self._frequency

    def _set_frequency(self, value: "float | None") -> None:
        with self._lock:
            if value is None:
                if self._frequency:
                    self._frequency, self._pulser, self._level = None, None, 0
                    self._write(0)
            elif self._function != "output" or not value > 0:
                raise exc.PinPWMFixedValue(f"PWM on pin {self!r} needs an output and a frequency above 0")
            else:
                self._frequency = value
                if self._pulser is None:
                    self._level = 0
                    self._write(0)
                    sys.setswitchinterval(PWM_SWITCH_INTERVAL_S)
                    self._pulser = threading.Thread(target=self._pulse, daemon=True)
                    self._pulser.start()
            self._lock.notify_all()

    def _pulse(self) -> None:
        """Switches the line on and off, until another thread or none is meant to."""
        high = False
        with self._lock:
            while self._pulser is threading.current_thread() and self._frequency:
                if self._level in (0, 1):
                    high = False
                    self._lock.wait()
                else:
                    high = not high
                    self._write(high)
                    self._lock.wait((self._level if high else 1 - self._level) / self._frequency)

    def _get_bounce(self) -> "float | None":
        return self._bounce

    def _set_bounce(self, value: "float | None") -> None:
        if value is not None and value < 0:
            raise exc.PinInvalidBounce(f"invalid bounce time {value!r}; use 0 or more seconds")
        with self._lock:
            self._bounce = value
            if self._stop_watching is not None:
                self._configure()

    def _get_edges(self) -> str:
        return self._edges

    def _set_edges(self, value: str) -> None:
        if value not in EDGES:
            raise exc.PinInvalidEdges(f"invalid edges {value!r}; use 'both', 'rising', 'falling' or 'none'")
        with self._lock:
            self._edges = value
            if self._stop_watching is not None:
                self._configure()

    def _enable_event_detect(self) -> None:
        with self._lock:
            request = self._line()
            stopped, self._stop_watching = os.pipe()
            threading.Thread(target=self._watch, args=(request, request.fd, stopped), daemon=True).start()
            self._configure()

    def _disable_event_detect(self) -> None:
        with self._lock:
            self._end_watching()
            self._configure()

    def _end_watching(self) -> None:
        if self._stop_watching is not None:
            pipe, self._stop_watching = self._stop_watching, None
            os.write(pipe, b".")
            os.close(pipe)

    def _watch(self, request: Any, line: int, stopped: int) -> None:
        """Reports edges with the kernel's timestamps, until `stopped` becomes readable."""
        poll = select.poll()
        for descriptor in (line, stopped):
            poll.register(descriptor, select.POLLIN)
        while True:
            poll.poll()
            with self._lock:
                ready = dict(poll.poll(0))
                if stopped in ready:
                    return os.close(stopped)
                events = request.read_edge_events() if line in ready else []
            for event in events:
                self._report(event)

    def _report(self, event: Any) -> None:
        callback = self.when_changed
        try:
            if callback:
                callback(event.timestamp_ns / 1e9, int(event.event_type == event.Type.RISING_EDGE))
        except Exception:
            # The next edge is still reported.
            traceback.print_exc()
