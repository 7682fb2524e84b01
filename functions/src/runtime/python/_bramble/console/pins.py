"""Shows the simulated pins in the console, and lets the user press their buttons."""

import queue
import threading
import time
import weakref
from typing import Any

from _bramble.console import events, print_traceback

# A press and its release can arrive together, and a program that polls must still see both.
MIN_PRESS_S = 0.15


class Panel:
    """The simulated pins that devices are using."""

    def __init__(self) -> None:
        self.devices: dict[int, tuple[Any, weakref.ref[Any]]] = {}
        self.last_changes: dict[int, float] = {}
        self.edges: queue.Queue[tuple[Any, float, bool]] = queue.Queue(100)
        events.listeners["press"] = self.press
        threading.Thread(target=self.run_callbacks, daemon=True).start()

    def add(self, pin: Any, device: Any) -> None:
        self.devices[pin._number] = pin, weakref.ref(device)
        self.refresh()

    def remove(self, pin: Any) -> None:
        self.devices.pop(pin._number, None)
        self.refresh()

    def refresh(self) -> None:
        events.publish("pins", self.describe)

    def describe(self) -> list[dict[str, Any]]:
        pins = []
        for number, (pin, reference) in sorted(self.devices.copy().items()):
            if (device := reference()) is not None:
                value = pin.state if is_active_high(pin, device) else 1 - pin.state
                label = getattr(device, "_label", type(device).__name__)
                pins.append({"pin": number, "mode": pin.function, "value": round(float(value), 3), "device": label})
        return [{"type": "pins", "pins": pins}]

    def press(self, event: dict[str, Any]) -> None:
        number = event["pin"]
        pin, reference = self.devices[number]
        level = bool(event["pressed"]) == is_active_high(pin, reference())
        if pin.function != "input" or pin.state == level:
            return
        time.sleep(max(0, self.last_changes.get(number, 0) + MIN_PRESS_S - time.monotonic()))
        self.last_changes[number] = time.monotonic()
        pin._change_state(level)
        if pin.edges in ("both", "rising" if level else "falling") and not self.edges.full():
            self.edges.put((pin, pin.factory.ticks(), level))

    def run_callbacks(self) -> None:
        """Has its own thread, so that levels keep changing during a slow callback, as on a real board."""
        while True:
            self.report(*self.edges.get())

    def report(self, pin: Any, ticks: float, level: bool) -> None:
        try:
            if callback := pin.when_changed:
                callback(ticks, level)
        except SystemExit:
            pass  # As with real pins, a callback cannot end the program.
        except Exception as error:
            print_traceback(error)


def is_active_high(pin: Any, device: Any) -> bool:
    if pin.function == "input" and pin.pull != "floating":
        return bool(pin.pull == "down")
    return bool(getattr(device, "_active_state", True))
