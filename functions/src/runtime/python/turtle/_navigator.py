"""Moves and turns a turtle."""

import math
from itertools import count

from . import _drawing, _picture
from ._drawing import TURTLE_BYTES, Drawing, Pen, current, finite, paint
from ._picture import POINT_BYTES, Part

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

numbers = count(1)


class Vec2D(tuple[float, float]):
    """A position or a vector."""

    def __new__(cls, x: float, y: float) -> "Vec2D":
        return tuple.__new__(cls, (x, y))

    def __getnewargs__(self) -> "tuple[float, float]":
        return self[0], self[1]

    def __add__(self, other: "Any") -> "Any":
        return Vec2D(self[0] + other[0], self[1] + other[1])

    def __sub__(self, other: "Any") -> "Vec2D":
        return Vec2D(self[0] - other[0], self[1] - other[1])

    def __mul__(self, other: "Any") -> "Any":
        return self[0] * other[0] + self[1] * other[1] if isinstance(other, Vec2D) else Vec2D(self[0] * other, self[1] * other)

    def __rmul__(self, other: "Any") -> "Any":
        return self * other

    def __neg__(self) -> "Vec2D":
        return Vec2D(-self[0], -self[1])

    def __abs__(self) -> float:
        return math.hypot(*self)

    def __repr__(self) -> str:
        return f"({self[0]:.2f},{self[1]:.2f})"

    def rotate(self, angle: float) -> "Vec2D":
        cos, sin = math.cos(math.radians(angle)), math.sin(math.radians(angle))
        return Vec2D(self[0] * cos - self[1] * sin, self[1] * cos + self[0] * sin)


def point(x: "Any", y: "float | None") -> "tuple[float, float]":
    """Returns the point that is given as two numbers, a pair or a turtle."""
    if y is None:
        x, y = x.position() if isinstance(x, Navigator) else x
    return finite(x), finite(y)


class Navigator:
    """The part of a turtle that moves. Its attributes have private names, so that subclasses are free to choose theirs."""

    def __init__(self, pen: Pen) -> None:
        self.__number, self.__first_pen = next(numbers), pen
        drawing = current()
        drawing.grow(TURTLE_BYTES)
        drawing.pens[self.__number] = (self, pen)

    def _handles(self) -> "tuple[Drawing, Pen, int]":
        """Returns this call's drawing, and the turtle's state and number in it."""
        drawing = current()
        if self.__number not in drawing.pens:
            drawing.grow(TURTLE_BYTES)
            drawing.pens[self.__number] = (self, self.__first_pen.detached())
        return drawing, drawing.pens[self.__number][1], self.__number

    def _read_pen(self) -> Pen:
        return self._handles()[1]

    def _change_pen(self) -> Pen:
        """Returns the turtle's state, after recording it for `undo`."""
        drawing, pen, _ = self._handles()
        pen.history.append((pen.copy(), drawing.serial, len(pen.line.points) if pen.line else 0, len(pen.corners)))
        return pen

    def _move_pen(self, x: float, y: float, is_animated: bool = True) -> None:
        drawing, pen, number = self._handles()
        end = drawing.pixel(finite(x), finite(y))
        if _drawing.live and is_animated:
            _drawing.live.move(pen, x, y)
        if pen.down:
            # Continues the last line unless something has been drawn over it.
            if pen.line and drawing.parts and drawing.parts[-1] is pen.line:
                drawing.grow(POINT_BYTES)
                pen.line.points.extend(end)
            else:
                stroke = _picture.stroke(paint(pen.colour), pen.width or 1)
                pen.line = drawing.add(number, Part("polyline", stroke, [drawing.pixel(pen.x, pen.y), end], pen.width / 2))
        else:
            pen.line = None
        if pen.area:
            drawing.grow(POINT_BYTES)
            pen.corners.append(end)
        if pen.is_recording and pen.polygon is not None:
            drawing.grow(POINT_BYTES)
            pen.polygon.append(Vec2D(x, y))
        pen.x, pen.y = x, y

    def _step_pen(self, pen: Pen, distance: float, is_animated: bool = True) -> None:
        angle = math.radians(pen.angle)
        self._move_pen(pen.x + math.cos(angle) * distance, pen.y + math.sin(angle) * distance, is_animated)

    def _to_heading(self, angle: float) -> float:
        """Converts degrees from east to the turtle's units and the screen's mode."""
        full_circle = self._read_pen().full_circle
        return (round(90 - angle if current().mode == "logo" else angle, 10) % 360) * full_circle / 360

    def forward(self, distance: float) -> None:
        self._step_pen(self._change_pen(), finite(distance))

    def back(self, distance: float) -> None:
        self._step_pen(self._change_pen(), -finite(distance))

    def left(self, angle: float) -> None:
        pen = self._change_pen()
        degrees = finite(angle) * 360 / pen.full_circle
        if _drawing.live:
            _drawing.live.turn(pen, degrees)
        pen.angle = (pen.angle + degrees) % 360

    def right(self, angle: float) -> None:
        Navigator.left(self, -finite(angle))

    def goto(self, x: "Any", y: "float | None" = None) -> None:
        self._change_pen()
        self._move_pen(*point(x, y))

    def setx(self, x: float) -> None:
        self._move_pen(x, self._change_pen().y)

    def sety(self, y: float) -> None:
        self._move_pen(self._change_pen().x, y)

    def setheading(self, to_angle: float) -> None:
        pen = self._change_pen()
        angle = finite(to_angle) * 360 / pen.full_circle
        angle = (90 - angle if current().mode == "logo" else angle) % 360
        if _drawing.live:
            _drawing.live.turn(pen, (angle - pen.angle + 180) % 360 - 180)
        pen.angle = angle

    def home(self) -> None:
        Navigator.goto(self, 0, 0)
        Navigator.setheading(self, 0)

    def circle(self, radius: float, extent: "float | None" = None, steps: "int | None" = None) -> None:
        """Draws an arc as part of a regular polygon, with as many sides as Python's own turtle uses."""
        pen = self._change_pen()
        share = 1 if extent is None else finite(extent) / pen.full_circle
        if steps is None:
            steps = 1 + int(min(11 + abs(finite(radius)) / 6, 59) * abs(share))
        turn = 360 * share / steps * (-1 if radius < 0 else 1)
        side, start = 2 * radius * math.sin(math.radians(turn / 2)), pen.angle
        for step in range(steps):
            pen.angle = start + (step + 0.5) * turn
            self._step_pen(pen, side, is_animated=bool(pen.speed) or not step)
        pen.angle = (start + steps * turn) % 360

    def position(self) -> Vec2D:
        pen = self._read_pen()
        return Vec2D(pen.x, pen.y)

    def xcor(self) -> float:
        return self._read_pen().x

    def ycor(self) -> float:
        return self._read_pen().y

    def heading(self) -> float:
        return self._to_heading(self._read_pen().angle)

    def towards(self, x: "Any", y: "float | None" = None) -> float:
        east, north = Vec2D(*point(x, y)) - Navigator.position(self)
        return self._to_heading(math.degrees(math.atan2(north, east)))

    def distance(self, x: "Any", y: "float | None" = None) -> float:
        return abs(Vec2D(*point(x, y)) - Navigator.position(self))

    def degrees(self, fullcircle: float = 360.0) -> None:
        self._read_pen().full_circle = finite(fullcircle)

    def radians(self) -> None:
        self._read_pen().full_circle = math.tau

    fd, bk, backward, lt, rt = forward, back, back, left, right
    setpos, setposition, seth, pos = goto, goto, setheading, position
