"""Makes `smbus2` and `spidev` explain why a bus cannot be opened."""

import errno
import os
import sys

from _bramble.kit import Explained

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

I2C, SPI = "/dev/i2c-", "/dev/spidev"


class NoBus(Explained, FileNotFoundError):
    """The bus is off, does not exist, or has not been granted. A replica cannot tell which."""

    def __init__(self, path: str) -> None:
        import glob

        prefix, key = (I2C, "i2c-missing") if path.startswith(I2C) else (SPI, "spi-missing")
        if others := sorted(glob.glob(prefix + "*")):
            super().__init__("bus-number", path=path, others=", ".join(others))
        else:
            super().__init__(key, path=path)
        self.errno, self.strerror, self.filename = errno.ENOENT, str(self), path
        self.args = self.errno, self.strerror


def adapt(module: "Any") -> None:
    # A function's own file of the same name is left alone.
    if module.__name__ == "smbus2.smbus2":
        adapt_i2c(module.SMBus)
    elif module.__file__.endswith(".so"):
        adapt_spi(module)


def adapt_i2c(bus_class: "Any") -> None:
    original = bus_class.open

    def relay(self: object, bus: object) -> None:
        try:
            original(self, bus)
        except FileNotFoundError as error:
            if str(error.filename).startswith(I2C):
                raise NoBus(error.filename) from None
            raise

    bus_class.open = relay


def adapt_spi(module: "Any") -> None:
    class SpiDev(module.SpiDev):  # type: ignore[misc]
        # A misspelt setting must remain an error.
        __slots__ = ()

        def __init__(self, bus: int = -1, client: int = -1) -> None:
            super().__init__()
            if bus >= 0:
                self.open(bus, client)

        def open(self, bus: int, device: int) -> None:
            path = f"{SPI}{bus}.{device}"
            # Checks refuse real hardware when they see this event, which compiled code does not raise.
            sys.audit("open", path, None, os.O_RDWR)
            try:
                super().open(bus, device)
            except FileNotFoundError:
                raise NoBus(path) from None

    SpiDev.__module__, SpiDev.__qualname__ = "spidev", "SpiDev"
    module.SpiDev = SpiDev
