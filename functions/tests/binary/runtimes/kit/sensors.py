"""A function that uses the devices of fake_buses.c. The request is an expression. `i2c()` also passes with Debian's python3-smbus."""

import errno
import glob
import os
from importlib import import_module
from typing import Any

smbus, spidev = import_module("smbus"), import_module("spidev")
# Hides any real buses of the test machine.
vars(glob)["glob"] = lambda pattern: []


def i2c() -> None:
    bus = smbus.SMBus(1)
    bus.write_byte_data(0x48, 0, 0x1FF)
    bus.write_word_data(0x48, 1, 0x1234)
    bus.write_i2c_block_data(0x48, 3, [5, ~1])
    assert bus.read_i2c_block_data(0x48, 0) == [255, 0x34, 0x12, 5, 254] + [0] * 27
    assert (bus.read_word_data(0x48, 2), bus.read_i2c_block_data(0x48, 3, 2)) == (0x0512, [5, 254])
    bus.close()
    bus.open(1)
    bus.write_byte(0x48, 3)
    assert bus.read_byte(0x48) == 5
    descriptors = len(os.listdir("/proc/self/fd"))
    assert smbus.SMBus(1).read_byte_data(0x48, 1) == 0x34
    assert len(os.listdir("/proc/self/fd")) == descriptors
    try:
        smbus.SMBus(0)
    except FileNotFoundError as error:
        assert error.errno == errno.ENOENT


def spi() -> None:
    bus = spidev.SpiDev()
    bus.open(0, 0)
    bus.max_speed_hz, bus.mode = 1_000_000, 3
    assert bus.xfer2([1, (8 + 7) << 4, 0]) == [0, *divmod(700, 256)]
    bus.close()
    with spidev.SpiDev(0, 0) as other:
        assert (other.mode, other.xfer([1, (8 + 1) << 4, 0])) == (3, [0, 0, 100])


def handle(event: Any, context: object) -> str:
    return str(eval(event.body) or "ok")
