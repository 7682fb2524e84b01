"""The interface of RPi.GPIO 0.7.1, with its constants and its types of exceptions (docs/functions/kit.md)."""

import atexit
import operator
import threading
import warnings
import weakref
from typing import Any

from _bramble import pins as _pins
from _bramble.kit import Explained

from RPi import _board
from RPi._channel import Callback, Channel, Detector

VERSION = "0.7.1"
RPI_INFO, RPI_REVISION = _board.describe(), 3
LOW, HIGH = 0, 1
UNKNOWN, OUT, IN = -1, 0, 1
BOARD, BCM = 10, 11
PUD_OFF, PUD_DOWN, PUD_UP = 20, 21, 22
RISING, FALLING, BOTH = 31, 32, 33
SERIAL, SPI, I2C, HARD_PWM = 40, 41, 42, 43

_PULLS = {PUD_OFF: "floating", PUD_DOWN: "down", PUD_UP: "up"}
_EDGES = {RISING: "rising", FALLING: "falling", BOTH: "both"}
_SEQUENCES = (list, tuple, range)
# Libraries pass the original's internal default to mean that there is no bounce time.
_NO_BOUNCE = -666

_mode: "int | None" = None
_warns = True
_has_set_up = False
# Both are indexed by GPIO number.
_channels: dict[int, Channel] = {}
_pwms: "weakref.WeakValueDictionary[int, PWM]" = weakref.WeakValueDictionary()
_setting_up = threading.RLock()


class WrongValue(Explained, ValueError):
    """An argument is invalid."""


class WrongType(Explained, TypeError):
    """A callback is not a function."""


class WrongState(Explained, RuntimeError):
    """The call does not fit the way in which the pin has been set up."""


def _warn(key: str, **values: object) -> None:
    if _warns:
        warnings.warn(str(Explained(key, **values)), RuntimeWarning, stacklevel=3)


def _require(name: str, value: object, *choices: str) -> None:
    if value not in [globals()[choice] for choice in choices]:
        raise WrongValue("gpio-choice", name=name, value=repr(value), choices=", ".join(f"`GPIO.{choice}`" for choice in choices))


def _positive(name: str, value: float) -> float:
    if not value > 0:
        raise WrongValue("gpio-positive", name=name, value=value)
    return value


def _integers(given: Any, error: str) -> list[int]:
    try:
        return list(map(operator.index, given if isinstance(given, _SEQUENCES) else (given,)))
    except TypeError:
        raise WrongValue(error, value=repr(given)) from None


def _number(name: int) -> int:
    """Returns the GPIO number of the pin that the program calls `name`."""
    name = operator.index(name)
    if _mode is None:
        raise WrongState("gpio-no-mode")
    if _mode == BCM and name not in _pins.HEADER:
        raise WrongValue("pins-not-on-header", pin=name)
    if _mode == BOARD and name not in _board.BY_POSITION:
        raise WrongValue("gpio-position", pin=name)
    return name if _mode == BCM else _board.BY_POSITION[name]


def _channel(name: int, is_output: "bool | None" = None) -> Channel:
    found = _channels.get(_number(name))
    if not found or is_output not in (None, found.is_output):
        raise WrongState("gpio-not-output" if is_output else "gpio-not-input", pin=name)
    return found


def setwarnings(state: object) -> None:
    global _warns
    _warns = bool(state)


def setmode(mode: int) -> None:
    global _mode
    _require("mode", mode, "BCM", "BOARD")
    if _mode not in (None, mode):
        raise WrongValue("gpio-other-mode")
    _mode = mode


def getmode() -> "int | None":
    return _mode


def setup(channel: Any, direction: int, pull_up_down: int = PUD_OFF, initial: "int | None" = None) -> None:
    global _has_set_up
    names = _integers(channel, "gpio-channel")
    _require("direction", direction, "IN", "OUT")
    if (direction == OUT and pull_up_down != PUD_OFF) or (direction == IN and initial not in (None, -1)):
        raise WrongValue("gpio-setup-option")
    _require("pull_up_down", pull_up_down, "PUD_UP", "PUD_DOWN", "PUD_OFF")
    with _setting_up:
        for name in names:
            number = _number(name)
            found = _channels.get(number) or Channel(number, name)
            if direction == OUT:
                found.make_output(bool(initial) if initial in (LOW, HIGH) else None)
            else:
                found.make_input(_PULLS[pull_up_down])
            _channels[number], _has_set_up = found, True
            if pull_up_down == PUD_DOWN and number in _pins.PULLED_UP:
                _warn("gpio-fixed-pull", pin=name)
            if pwm := _pwms.get(number):
                pwm._apply()


def cleanup(channel: Any = None) -> None:
    global _mode
    names = None if channel is None else _integers(channel, "gpio-channel")
    # Many programs call this between `setmode` and their first `setup`, where it keeps the mode.
    if not _has_set_up:
        return
    with _setting_up:
        for number in list(_channels) if names is None else map(_number, names):
            if found := _channels.pop(number, None):
                found.close()
            _pwms.pop(number, None)
        if names is None:
            _mode = None


def gpio_function(channel: int) -> int:
    found = _channels.get(_number(channel))
    return OUT if found and found.is_output else IN


def output(channel: Any, value: Any) -> None:
    names, levels = _integers(channel, "gpio-channel"), _integers(value, "gpio-level")
    if not isinstance(value, _SEQUENCES):
        levels *= len(names)
    if len(levels) != len(names):
        raise WrongState("gpio-level-count", pins=len(names), levels=len(levels))
    for index, name in enumerate(names):
        _channel(name, is_output=True).write(bool(levels[index]))


def input(channel: int) -> int:
    return _channel(channel).read()


def _detect(found: Channel, edge: int, bouncetime: "float | None") -> Detector:
    _require("edge", edge, "RISING", "FALLING", "BOTH")
    bounce_ms = 0 if bouncetime is None or bouncetime == _NO_BOUNCE else _positive("bouncetime", bouncetime)
    return found.detect(_EDGES[edge], bounce_ms / 1000)


def _added_detector(found: "Channel | None") -> "Detector | None":
    return found.detector if found and found.detector and found.detector.is_added else None


def add_event_detect(gpio: int, edge: int, callback: Any = ..., bouncetime: "float | None" = None) -> None:
    # None is refused, because it usually comes from `callback=pressed()`.
    if callback is not ... and not callable(callback):
        raise WrongType("gpio-callback")
    found = _channel(gpio, is_output=False)
    if _added_detector(found):
        raise WrongState("gpio-detecting", pin=gpio)
    found.stop_detecting()
    detector = _detect(found, edge, bouncetime)
    detector.is_added = True
    if callable(callback):
        detector.add(callback)


def add_event_callback(gpio: int, callback: Callback) -> None:
    if not callable(callback):
        raise WrongType("gpio-callback")
    if not (detector := _added_detector(_channel(gpio, is_output=False))):
        raise WrongState("gpio-not-detecting", pin=gpio)
    detector.add(callback)


def remove_event_detect(channel: int) -> None:
    if found := _channels.get(_number(channel)):
        found.stop_detecting()


def event_detected(channel: int) -> bool:
    detector = _added_detector(_channels.get(_number(channel)))
    return detector is not None and detector.take()


def wait_for_edge(channel: int, edge: int, bouncetime: "float | None" = None, timeout: "float | None" = None) -> "int | None":
    found = _channel(channel, is_output=False)
    seconds = None if timeout is None or timeout == -1 else _positive("timeout", timeout) / 1000
    if found.detector and found.detector.callbacks:
        raise WrongState("gpio-detecting", pin=channel)
    return channel if _detect(found, edge, bouncetime).wait(seconds) else None


class PWM:
    """Pulses an output from `start` until it is stopped or no longer referenced. After `cleanup`, its methods have no effect."""

    _is_running = False

    def __init__(self, channel: int, frequency: float) -> None:
        self._number = _channel(channel, is_output=True).number
        if self._number in _pwms:
            raise WrongState("gpio-second-pwm", pin=channel)
        self._frequency, self._share = _positive("frequency", frequency), 0.0
        _pwms[self._number] = self

    def start(self, dutycycle: float) -> None:
        self.ChangeDutyCycle(dutycycle)
        self._is_running, _pwms[self._number] = True, self
        self._apply()

    def ChangeDutyCycle(self, dutycycle: float) -> None:
        # The original rounds to 32 bits, which forgives a sum such as 100.00000000000001.
        if not 0 <= dutycycle <= 100.000003:
            raise WrongValue("gpio-duty-cycle", value=dutycycle)
        self._share = min(float(dutycycle) / 100, 1)
        self._apply()

    def ChangeFrequency(self, frequency: float) -> None:
        self._frequency = _positive("frequency", frequency)
        self._apply()

    def stop(self) -> None:
        self._is_running = False
        # A newer object may have taken over the pin.
        if _pwms.get(self._number, self) is self:
            _pwms.pop(self._number, None)
            if found := _channels.get(self._number):
                found.stop_pulsing()

    def _apply(self) -> None:
        if self._is_running and (found := _channels.get(self._number)):
            found.pulse(self._frequency, self._share)

    def __del__(self) -> None:
        if self._is_running and _channels:
            self.stop()


atexit.register(cleanup)
