"""Chooses the pin factory for gpiozero and RPi.GPIO, and lets calls take turns with gpiozero's pins. Supports gpiozero 1.6 and 2."""
# mypy: disable-error-code="import-not-found, import-untyped, misc"

import functools
import glob
import os
import sys
import threading
import time
import weakref
from contextvars import ContextVar
from typing import Any

from gpiozero.exc import BadPinFactory

from _bramble import Mistake, in_check, in_console
from _bramble.kit import Explained

# The number of seconds to wait for a pin that another call is using.
PATIENCE = 5
# The chip's other lines control the board itself, such as its SD card.
HEADER = range(28)
PULLED_UP = (2, 3)


class NoPins(Explained, BadPinFactory):
    """The replica cannot use any pins."""


class Call:
    """Exists for as long as a call runs, because only the call's context refers to it."""


this_call: ContextVar[Call] = ContextVar("call")
# The call that uses each pin.
users: "dict[Any, weakref.ref[Call]]" = {}
claiming = threading.RLock()


class TakingTurns:
    """Makes a factory wait for pins that a running call uses, and close the devices that finished calls have left on them."""

    def reserve_pins(self: Any, requester: Any, *names: Any) -> None:
        if this_call.get(None) is None:
            this_call.set(Call())
        deadline = time.monotonic() + PATIENCE
        for name in names:
            while not self._claim(requester, name) and time.monotonic() < deadline:
                time.sleep(0.01)
        super().reserve_pins(requester, *names)

    def _claim(self: Any, requester: Any, name: Any) -> bool:
        with claiming:
            pin = self.pin(name)
            user = users.get(pin)
            call = user() if user else None
            if call:
                return call is this_call.get()
            if user:
                for reference in list(self._reservations[getattr(pin, "info", None) or pin.number]):
                    device = reference()
                    if device is not None and requester._conflicts_with(device):
                        device.close()
            users[pin] = weakref.ref(this_call.get())
            return True


def mock_factory() -> Any:
    from gpiozero.pins.mock import MockFactory, MockPWMPin

    panel: Any = None
    if in_check:
        from _bramble.check.pins import Recorder

        panel = Recorder()
    elif in_console:
        from _bramble.console.pins import Panel

        panel = Panel()

    class Pin(MockPWMPin):
        def close(self) -> None:
            super().close()
            users.pop(self, None)
            if panel:
                panel.remove(self)

        def output_with_state(self, state: float) -> None:
            # In this order, the level that a pull-up has left is never shown as an output.
            self._change_state(float(state))
            self.function = "output"

        def input_with_pull(self, pull: str) -> None:
            super().input_with_pull(pull)
            if pull == "floating":
                self.drive_low()

        def _get_state(self) -> Any:
            if in_check and self.function == "input":
                sys.modules["_bramble.check.loops"].count_read(self._number)
            return super()._get_state()

        def _set_function(self, value: str) -> None:
            super()._set_function(value)
            if panel:
                panel.refresh()

        def _change_state(self, value: float) -> Any:
            # A blinking LED would otherwise fill the memory with its history.
            del self.states[:-1000]
            has_changed = super()._change_state(value)
            if panel:
                panel.refresh()
            return has_changed

    class Factory(TakingTurns, MockFactory):
        def reserve_pins(self, requester: Any, *names: Any) -> None:
            super().reserve_pins(requester, *names)
            for name in names:
                self.show(self.pin(name), requester)

        def show(self, pin: Any, device: Any) -> None:
            if panel:
                panel.add(pin, device)

        def _get_spi_class(self, shared: bool, hardware: bool) -> Any:
            return super()._get_spi_class(shared, hardware=False)

    return Factory(pin_class=os.environ.get("GPIOZERO_MOCK_PIN_CLASS", Pin))


def factory() -> Any:
    """Returns the pin factory, or None if the function has chosen one of gpiozero's own."""
    chosen = os.environ.get("GPIOZERO_PIN_FACTORY", "").lower()
    # Programs for Raspberry Pi OS often name a local backend that the kit lacks.
    return local_factory() if in_check or chosen in ("", "mock", "lgpio", "native", "rpigpio") else None


@functools.cache
def local_factory() -> Any:
    """Returns the factory for this Pi's real or simulated pins."""
    if in_check or os.environ.get("GPIOZERO_PIN_FACTORY", "").lower() == "mock":
        return mock_factory()
    chips = sorted(glob.glob("/dev/gpiochip*"))
    if not chips and in_console:
        from _bramble.console import notify

        notify(Mistake("pins-simulated"))
        return mock_factory()
    if not chips:
        raise NoPins("pins-not-granted")
    from _bramble.lines import LineFactory

    return LineFactory(chips)
