"""A function that uses gpiozero on fake_gpiod.py. The request names the check to run."""

import queue
import time
from collections.abc import Callable
from importlib import import_module
from typing import Any

gpiod, zero = import_module("gpiod"), import_module("gpiozero")
zero.Device.pin_factory = import_module("_bramble.lines").LineFactory(["board", "header"])
kept: list[object] = []


def error_of(action: Callable[[], object]) -> str:
    try:
        action()
    except zero.GPIOZeroError as error:
        return str(error)
    return "no error"


def output() -> None:
    with zero.LED("BOARD11", active_high=False) as led:
        assert gpiod.held[17].levels == [False, True]
        led.on()
        assert led.is_lit and not gpiod.held[17].levels[-1]
    assert 17 not in gpiod.held


def button() -> None:
    seen: queue.Queue[str] = queue.Queue()
    with zero.Button(4, bounce_time=0.05) as button, zero.InputDevice(5):
        line = gpiod.held[4]
        assert (line.settings.bias, gpiod.held[5].settings.bias) == (gpiod.Bias.PULL_UP, gpiod.Bias.PULL_DOWN)
        assert line.settings.debounce_period.total_seconds() == 0.05 and not button.is_pressed
        button.when_pressed = lambda: (seen.put("pressed"), 1 / 0)  # type: ignore[func-returns-value]
        button.when_released = lambda: seen.put("released")
        for high, expected in ((False, "pressed"), (True, "released")):
            line.drive(high)
            assert seen.get(timeout=30) == expected
    assert 4 not in gpiod.held


def pwm() -> None:
    with zero.PWMLED(18, initial_value=0.25) as led:
        levels = gpiod.held[18].levels
        while levels.count(True) < 5:
            time.sleep(0.01)
        assert led.value == 0.25
        led.on()
        count = len(levels)
        time.sleep(0.05)
        assert levels[-1] and len(levels) == count
    assert 18 not in gpiod.held


def refusals() -> None:
    gpiod.Request(22, "status light")
    assert "GPIO 22 is in use" in error_of(lambda: zero.LED(22))
    assert error_of(lambda: zero.LED(48)) != "no error" and 48 not in gpiod.held
    assert "fixed pull-up" in error_of(lambda: zero.Button(2, pull_up=False))
    with zero.LED(23):
        assert "already in use" in error_of(lambda: zero.LED(23))


def again() -> None:
    led = zero.LED(17)
    kept.append(led)
    led.blink(0.01, 0.01)
    time.sleep(0.02)
    assert not led.closed


def handle(event: Any, context: object) -> str:
    globals()[event.body.decode()]()
    return "ok"
