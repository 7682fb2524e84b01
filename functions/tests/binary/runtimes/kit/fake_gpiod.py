"""The part of libgpiod 2 that the pin factory uses, on a simulated Pi 5 whose header is on its second chip."""

import enum
import errno
import os
import select
from dataclasses import dataclass
from datetime import timedelta
from types import SimpleNamespace

Bias = enum.Enum("Bias", "AS_IS DISABLED PULL_UP PULL_DOWN")
Direction = enum.Enum("Direction", "AS_IS INPUT OUTPUT")
Edge = enum.Enum("Edge", "NONE RISING FALLING BOTH")
Value = enum.Enum("Value", "INACTIVE ACTIVE")
Type = enum.Enum("Type", "RISING_EDGE FALLING_EDGE")
line = SimpleNamespace(Bias=Bias, Direction=Direction, Edge=Edge, Value=Value)


@dataclass
class LineSettings:
    direction: Direction = Direction.AS_IS
    edge_detection: Edge = Edge.NONE
    bias: Bias = Bias.AS_IS
    debounce_period: timedelta = timedelta()
    output_value: Value = Value.INACTIVE


class Request:
    def __init__(self, offset: int, consumer: str) -> None:
        self.offset, self.consumer, self.settings = offset, consumer, LineSettings()
        self.fd, self.edges = os.pipe()
        self.levels = [False]
        held[offset] = self

    def reconfigure_lines(self, config: dict[int, LineSettings]) -> None:
        self.settings = config[self.offset]
        if self.settings.direction == Direction.OUTPUT:
            self.set_value(self.offset, self.settings.output_value)
        else:
            self.levels.append(self.settings.bias == Bias.PULL_UP)

    def get_value(self, offset: int) -> Value:
        return Value.ACTIVE if self.levels[-1] else Value.INACTIVE

    def set_value(self, offset: int, value: Value) -> None:
        assert held[offset] is self and self.settings.direction == Direction.OUTPUT
        self.levels.append(value == Value.ACTIVE)

    def drive(self, high: bool) -> None:
        """Changes the level from outside."""
        assert self.settings.edge_detection in (Edge.BOTH, Edge.RISING if high else Edge.FALLING)
        self.levels.append(high)
        os.write(self.edges, bytes([high]))

    def read_edge_events(self) -> list[SimpleNamespace]:
        assert select.select([self.fd], [], [], 0)[0], "this would block"
        kinds = [Type.RISING_EDGE if high else Type.FALLING_EDGE for high in os.read(self.fd, 16)]
        return [SimpleNamespace(Type=Type, event_type=kind, timestamp_ns=0) for kind in kinds]

    def release(self) -> None:
        assert self.settings.direction == Direction.INPUT, "the line is still driven"
        del held[self.offset]
        os.close(self.fd)
        os.close(self.edges)


held: dict[int, Request] = {}


class Chip:
    def __init__(self, path: str) -> None:
        self.label = {"board": "gpio-brcmstb@107d508500", "header": "pinctrl-rp1"}[path]

    def get_info(self) -> "Chip":
        return self

    def get_line_info(self, offset: int) -> Request:
        return held[offset]

    def request_lines(self, config: dict[int, LineSettings], consumer: str) -> Request:
        assert self.label == "pinctrl-rp1"
        (offset,) = config
        if offset in held:
            raise OSError(errno.EBUSY, "Device or resource busy")
        return Request(offset, consumer)

    def close(self) -> None:
        pass
