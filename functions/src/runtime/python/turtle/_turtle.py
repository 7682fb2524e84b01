"""A turtle's pen, fills, text, shape and stamps."""

import math
from collections import deque

from . import _picture
from ._drawing import Pen, TurtleGraphicsError, choice, current, finite, paint
from ._navigator import Navigator, Vec2D
from ._picture import POINT_BYTES, Part
from ._screen import SCREEN, TurtleScreen, bind

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

SPEEDS = {"fastest": 0, "fast": 10, "normal": 6, "slow": 3, "slowest": 1}

# The keys of `Turtle.pen`, with the attributes of `Pen` that they stand for.
PEN_KEYS = {
    "shown": "visible",
    "pendown": "down",
    "pencolor": "colour",
    "fillcolor": "fill_colour",
    "pensize": "width",
    "speed": "speed",
    "resizemode": "resize_mode",
    "stretchfactor": "stretch",
    "shearfactor": "shear",
    "outline": "outline",
    "tilt": "tilt",
}


def parse_font(font: "Any") -> "tuple[str, float, str]":
    """Returns the family, size and style of a font such as `("Arial", 12, "bold")` or `"Arial 12 bold"`."""
    words = [str(word) for word in (font.split() if isinstance(font, str) else font)] or ["Arial"]
    sizes = [float(word) for word in words[1:] if word.removeprefix("-").replace(".", "", 1).isdecimal()]
    return words[0], finite(sizes[0]) if sizes else 10, " ".join(words[1:]).lower()


class Turtle(Navigator):
    """A turtle that draws on the screen."""

    screen = SCREEN

    def __init__(self, shape: str = "classic", undobuffersize: "int | None" = 1000, visible: bool = True) -> None:
        pen = Pen(choice(shape, SCREEN.getshapes()), visible, undobuffersize)
        pen.angle = 90 if current().mode == "logo" else 0
        super().__init__(pen)

    def _restyle_pen(self, **values: object) -> None:
        pen = self._change_pen()
        for name, value in values.items():
            if getattr(pen, name) != value:
                setattr(pen, name, value)
                pen.line = None

    def _own_parts(self) -> "list[Part]":
        drawing, _, number = self._handles()
        return [part for part in drawing.parts if part.owner == number]

    def pendown(self) -> None:
        self._restyle_pen(down=True)

    def penup(self) -> None:
        self._restyle_pen(down=False)

    def isdown(self) -> bool:
        return self._read_pen().down

    def pensize(self, width: "float | None" = None) -> "Any":
        if width is None:
            return self._read_pen().width
        # Tk accepts a number in a string, such as the result of `input()`.
        self._restyle_pen(width=abs(finite(float(width) if isinstance(width, str) else width)))

    def pencolor(self, *args: "Any") -> "Any":
        if not args:
            return current().reported(self._read_pen().colour)
        self._restyle_pen(colour=current().colour(args))

    def fillcolor(self, *args: "Any") -> "Any":
        if not args:
            return current().reported(self._read_pen().fill_colour)
        self._restyle_pen(fill_colour=current().colour(args))

    def color(self, *args: "Any") -> "Any":
        if not args:
            return Turtle.pencolor(self), Turtle.fillcolor(self)
        line, fill = (args[:1], args[1:]) if len(args) == 2 else (args, args)
        self._restyle_pen(colour=current().colour(line), fill_colour=current().colour(fill))

    def pen(self, pen: "dict[str, Any] | None" = None, **pendict: "Any") -> "Any":
        values = {**(pen or {}), **pendict}
        if not values:
            return {key: getattr(self._read_pen(), name) for key, name in PEN_KEYS.items()}
        for key, value in values.items():
            if choice(key, PEN_KEYS).endswith("color"):
                values[key] = current().colour((value,))
            elif key == "stretchfactor":
                across, along = value if isinstance(value, (tuple, list)) else (value, value)
                values[key] = (finite(across), finite(along))
            elif key in ("pensize", "shearfactor", "outline", "tilt"):
                finite(value)
        self._restyle_pen(**{PEN_KEYS[key]: value for key, value in values.items()})

    def speed(self, speed: "Any" = None) -> "Any":
        if speed is None:
            return self._read_pen().speed
        if isinstance(speed, str):
            speed = SPEEDS[choice(speed, SPEEDS)]
        self._change_pen().speed = round(speed) if 0.5 < speed < 10.5 else 0

    def teleport(self, x: "float | None" = None, y: "float | None" = None, *, fill_gap: bool = False) -> None:
        pen = self._change_pen()
        was_down, splits = pen.down, pen.area and not fill_gap
        if splits:
            Turtle.end_fill(self)
        pen.down = False
        self._move_pen(pen.x if x is None else x, pen.y if y is None else y, is_animated=False)
        pen.down = was_down
        if splits:
            Turtle.begin_fill(self)

    def begin_fill(self) -> None:
        self._change_pen()
        drawing, pen, number = self._handles()
        # It is added now so that it lies below its outline.
        pen.area = pen.area or drawing.add(number, Part("polygon", "", []))
        pen.corners = [drawing.pixel(pen.x, pen.y)]

    def end_fill(self) -> None:
        pen = self._change_pen()
        if pen.area and len(pen.corners) > 2:
            pen.area.markup = f'fill="{paint(pen.fill_colour)}"'
            pen.area.points.extend(value for corner in pen.corners for value in corner)
        pen.area, pen.corners = None, []

    def filling(self) -> bool:
        return self._read_pen().area is not None

    def dot(self, size: "Any" = None, *color: "Any") -> None:
        self._change_pen()
        drawing, pen, number = self._handles()
        if isinstance(size, (str, tuple)) and not color:
            size, color = None, (size,)
        diameter = abs(finite(size or pen.width + max(pen.width, 4)))
        drawing.add(number, _picture.dot(*drawing.pixel(pen.x, pen.y), diameter, paint(drawing.colour(color) if color else pen.colour)))

    def write(self, arg: object, move: bool = False, align: str = "left", font: "Any" = ("Arial", 8, "normal")) -> None:
        align = choice(align.lower(), ("left", "center", "right"))
        self._change_pen()
        drawing, pen, number = self._handles()
        x, y = drawing.pixel(pen.x, pen.y)
        part, end = _picture.text(x, y, str(arg), align, parse_font(font), paint(pen.colour))
        drawing.add(number, part)
        if move:
            self._move_pen(pen.x + (end - x) / (drawing.pixel(pen.x + 1, pen.y)[0] - x), pen.y)

    def stamp(self) -> int:
        self._change_pen()
        drawing, pen, number = self._handles()
        stamp = drawing.serial + 1
        for part in drawing.figure(pen):
            drawing.add(number, part).stamp = stamp
        return stamp

    def clearstamp(self, stampid: int) -> None:
        current().remove([part for part in self._own_parts() if part.stamp and part.stamp == stampid])

    def clearstamps(self, n: "int | None" = None) -> None:
        stamps = sorted({part.stamp for part in self._own_parts() if part.stamp})
        chosen = set(stamps[n:] if n is not None and n < 0 else stamps[:n])
        current().remove([part for part in self._own_parts() if part.stamp in chosen])

    def clear(self) -> None:
        current().remove(self._own_parts())
        pen = self._read_pen()
        pen.line, pen.area, pen.corners = None, None, []
        pen.history.clear()

    def reset(self) -> None:
        Turtle.clear(self)
        self._read_pen().reset(90 if current().mode == "logo" else 0)

    def undo(self) -> None:
        drawing, pen, _ = self._handles()
        if not pen.history:
            return
        before, serial, values, corners = pen.history.pop()
        drawing.remove([part for part in self._own_parts() if part.serial > serial])
        pen.__dict__.update(before.__dict__, history=pen.history)
        del pen.corners[corners:]
        if pen.line:
            drawing.bytes -= POINT_BYTES * (len(pen.line.points) - values) // 2
            del pen.line.points[values:]
        if pen.area:
            del pen.area.points[:]

    def undobufferentries(self) -> int:
        return len(self._read_pen().history)

    def setundobuffer(self, size: "int | None") -> None:
        self._read_pen().history = deque(maxlen=min(max(size or 0, 0), 1000))

    def showturtle(self) -> None:
        self._change_pen().visible = True

    def hideturtle(self) -> None:
        self._change_pen().visible = False

    def isvisible(self) -> bool:
        return self._read_pen().visible

    def shape(self, name: "str | None" = None) -> "Any":
        if name is None:
            return self._read_pen().shape
        self._read_pen().shape = choice(name, SCREEN.getshapes())

    def resizemode(self, rmode: "str | None" = None) -> "Any":
        if rmode is None:
            return self._read_pen().resize_mode
        self._change_pen().resize_mode = choice(rmode.lower(), ("auto", "user", "noresize"))

    def shapesize(self, stretch_wid: "float | None" = None, stretch_len: "float | None" = None, outline: "float | None" = None) -> "Any":
        pen = self._read_pen()
        if stretch_wid is None and stretch_len is None and outline is None:
            return (*pen.stretch, pen.outline)
        stretch = (finite(stretch_wid or pen.stretch[0]), finite(stretch_len or stretch_wid or pen.stretch[1]))
        self._restyle_pen(resize_mode="user", stretch=stretch, outline=finite(pen.outline if outline is None else outline))

    def shearfactor(self, shear: "float | None" = None) -> "Any":
        if shear is None:
            return self._read_pen().shear
        self._restyle_pen(resize_mode="user", shear=finite(shear))

    def tiltangle(self, angle: "float | None" = None) -> "Any":
        pen = self._read_pen()
        unit = 360 / pen.full_circle * (-1 if current().mode == "logo" else 1)
        if angle is None:
            return pen.tilt / unit % pen.full_circle
        self._restyle_pen(resize_mode="user", tilt=finite(angle) * unit)

    def tilt(self, angle: float) -> None:
        Turtle.tiltangle(self, Turtle.tiltangle(self) + angle)

    def shapetransform(
        self, t11: "float | None" = None, t12: "float | None" = None, t21: "float | None" = None, t22: "float | None" = None
    ) -> "Any":
        pen, given = self._read_pen(), (t11, t12, t21, t22)
        first, second = Vec2D(pen.stretch[0], 0).rotate(pen.tilt), Vec2D(pen.shear * pen.stretch[1], pen.stretch[1]).rotate(pen.tilt)
        matrix = first[0], second[0], first[1], second[1]
        if given == (None,) * 4:
            return matrix
        a, b, c, d = (matrix[index] if value is None else finite(value) for index, value in enumerate(given))
        if a * d == b * c:
            raise TurtleGraphicsError("this matrix would flatten the shape; its determinant must not be 0")
        tilt = math.degrees(math.atan2(c, a))
        slant, along = Vec2D(b, d).rotate(-tilt)
        self._restyle_pen(resize_mode="user", stretch=(math.hypot(a, c), along), shear=slant / along, tilt=tilt)

    def get_shapepoly(self) -> "Any":
        pen = self._read_pen()
        shape = current().shapes[pen.shape]
        if not isinstance(shape, list) or len(shape) != 1:
            return None
        scale = max(1, pen.width / 5) if pen.resize_mode == "auto" else 1
        a, b, c, d = Turtle.shapetransform(self) if pen.resize_mode == "user" else (scale, 0, 0, scale)
        return tuple((a * x + b * y, c * x + d * y) for x, y in shape[0][0])

    def begin_poly(self) -> None:
        pen = self._read_pen()
        pen.polygon, pen.is_recording = [Vec2D(pen.x, pen.y)], True

    def end_poly(self) -> None:
        self._read_pen().is_recording = False

    def get_poly(self) -> "Any":
        polygon = self._read_pen().polygon
        return polygon and tuple(polygon)

    def clone(self) -> "Turtle":
        twin = object.__new__(type(self))
        twin.__dict__.update(self.__dict__)
        Navigator.__init__(twin, self._read_pen().detached())
        return twin

    def getturtle(self) -> "Turtle":
        return self

    def getscreen(self) -> TurtleScreen:
        return SCREEN

    def onclick(self, fun: object, btn: int = 1, add: object = None) -> None:
        bind("click", self._read_pen(), fun, btn, add)

    def onrelease(self, fun: object, btn: int = 1, add: object = None) -> None:
        bind("release", self._read_pen(), fun, btn, add)

    def ondrag(self, fun: object, btn: int = 1, add: object = None) -> None:
        bind("drag", self._read_pen(), fun, btn, add)

    pd, down, pu, up, width, st, ht = pendown, pendown, penup, penup, pensize, showturtle, hideturtle
    turtlesize, settiltangle, getpen = shapesize, tiltangle, getturtle


class RawTurtle(Turtle):
    """A turtle that is given its screen."""

    def __init__(self, canvas: object = None, shape: str = "classic", undobuffersize: "int | None" = 1000, visible: bool = True) -> None:
        super().__init__(shape, undobuffersize, visible)
