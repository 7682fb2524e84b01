"""A function that uses RPi.GPIO on fake_gpiod.py. The request names the check to run."""

import glob
import queue
import threading
import time
from importlib import import_module
from typing import Any

gpiod, GPIO = import_module("gpiod"), import_module("RPi.GPIO")
vars(glob)["glob"] = lambda pattern: ["board", "header"]


def numbering() -> None:
    GPIO.setmode(GPIO.BOARD)
    GPIO.cleanup()
    GPIO.setup([11, 40], GPIO.OUT, initial=GPIO.HIGH)
    GPIO.output((11, 40), (0, 0x80))
    assert (gpiod.held[17].levels, gpiod.held[21].levels) == ([False, True, False], [False, True, True])
    GPIO.setup(40, GPIO.IN, GPIO.PUD_DOWN)
    assert (GPIO.input(40), GPIO.gpio_function(40)) == (0, GPIO.IN)
    GPIO.setup(40, GPIO.OUT)
    assert (GPIO.input(40), GPIO.gpio_function(40)) == (1, GPIO.OUT)
    GPIO.cleanup([11, 40])
    board = import_module("gpiozero").pi_info("a02082")
    for number in range(2, 28):
        position = board.physical_pin(f"GPIO{number}")[1]
        GPIO.setup(position, GPIO.IN)
        assert list(gpiod.held) == [number]
        GPIO.cleanup(position)


def edges() -> None:
    seen: queue.Queue[int] = queue.Queue()
    GPIO.setmode(GPIO.BOARD)
    GPIO.setup(12, GPIO.IN, pull_up_down=GPIO.PUD_UP)
    line = gpiod.held[18]
    GPIO.add_event_detect(12, GPIO.FALLING, callback=lambda channel: 1 / 0, bouncetime=200)
    GPIO.add_event_callback(12, seen.put)
    assert line.settings.edge_detection == gpiod.Edge.FALLING and not GPIO.event_detected(12)
    line.drive(False)
    assert seen.get(timeout=30) == 12 and GPIO.event_detected(12) and not GPIO.event_detected(12)
    GPIO.remove_event_detect(12)
    assert GPIO.wait_for_edge(12, GPIO.RISING, timeout=1) is None
    threading.Thread(target=lambda: seen.put(GPIO.wait_for_edge(12, GPIO.RISING))).start()
    while seen.empty():
        line.drive(True)
        time.sleep(0.01)
    assert seen.get() == 12


def pwm() -> None:
    GPIO.setmode(GPIO.BCM)
    GPIO.setup(18, GPIO.OUT)
    levels, signal = gpiod.held[18].levels, GPIO.PWM(18, 500)
    signal.ChangeDutyCycle(100)
    assert True not in levels
    signal.start(25)
    while levels.count(True) < 5:
        time.sleep(0.01)
    signal.stop()
    assert not levels[-1]
    signal.start(100)
    assert levels[-1]
    del signal
    assert not levels[-1]
    signal = GPIO.PWM(18, 50)
    signal.start(50)
    GPIO.cleanup()
    signal.ChangeDutyCycle(10)
    signal.stop()


def refusals() -> None:
    for code, kind, advice in [
        ("setup(17, OUT)", RuntimeError, "GPIO.setmode"),
        ("setmode(BOARD); setup(17, OUT)", ValueError, "position 17"),
        ("setmode(BCM)", ValueError, "different pin numbering"),
        ("cleanup(); setmode(BCM); setup(48, OUT)", ValueError, "no GPIO 48"),
        ("setup('17', OUT)", ValueError, "whole number"),
        ("setup(17, OUT, PUD_UP)", ValueError, "only for inputs"),
        ("input(17)", RuntimeError, "GPIO.setup(17, GPIO.IN)"),
        ("setup(17, IN); output(17, 1)", RuntimeError, "GPIO.setup(17, GPIO.OUT)"),
        ("add_event_detect(17, HIGH)", ValueError, "GPIO.RISING"),
        ("add_event_detect(17, BOTH, callback=None)", TypeError, "without brackets"),
        ("add_event_detect(17, BOTH); add_event_detect(17, BOTH)", RuntimeError, "only once"),
        ("setup(4, OUT); output(4, 'off')", ValueError, "GPIO.LOW"),
        ("output([4], [0, 1])", RuntimeError, "one value for each"),
        ("PWM(4, 0)", ValueError, "greater than 0"),
        ("PWM(4, 50).start(101)", ValueError, "0 to 100"),
        ("PWM(4, 50), PWM(4, 50)", RuntimeError, "already has"),
    ]:
        try:
            exec(code, dict(vars(GPIO)))
        except kind as error:
            assert advice in str(error), str(error)
        else:
            raise AssertionError(code)


def handle(event: Any, context: object) -> str:
    globals()[event.body.decode()]()
    GPIO.cleanup()
    assert not gpiod.held and GPIO.getmode() is None
    return "ok"
