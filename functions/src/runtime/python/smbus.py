"""Provides `smbus` through the kit's `smbus2`, and evens out their differences."""
# mypy: disable-error-code="misc"

from importlib import import_module as _import_module
from typing import Any

_Base: Any = _import_module("smbus2").SMBus


class SMBus(_Base):
    def __init__(self, bus: Any = -1, force: bool = False) -> None:
        super().__init__(None if bus == -1 else bus, force)

    def open(self, bus: Any) -> None:
        self.close()
        super().open(bus)
        # smbus2 would assume that the previous device is still selected.
        self.address = None

    def read_i2c_block_data(self, address: int, register: int, length: int = 32, force: "bool | None" = None) -> Any:
        return super().read_i2c_block_data(address, register, length, force)

    def __del__(self) -> None:
        # Programs often open the bus for each reading, and never close it.
        try:
            self.close()
        except (AttributeError, TypeError):
            pass  # The interpreter is exiting.
