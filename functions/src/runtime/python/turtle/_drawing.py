"""The state of one call's drawing. Turtles and the screen are only handles, so calls that share them never share a drawing."""

import math
import sys
from collections import deque
from contextvars import ContextVar

from _bramble.kit import Explained

from . import _colours, _picture
from ._picture import Image, Part

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable
    from types import FrameType
    from typing import Any

    from ._window import Window

    Point = tuple[float, float]
    # The polygons of a shape, each with its fill and outline colours unless it uses the turtle's.
    Polygons = list[tuple[tuple[Point, ...], str | None, str | None]]

MOST_BYTES = 4_000_000
TURTLE_BYTES = 1000

# Half of each symmetrical shape, pointing along the y axis.
HALVES: "dict[str, list[Point]]" = {
    "arrow": [(0, 10), (10, 0)],
    "blank": [],
    "circle": [(10 * math.sin(step * math.pi / 10), 10 * math.cos(step * math.pi / 10)) for step in range(11)],
    "classic": [(0, 0), (5, -9), (0, -7)],
    "square": [(10, 10), (10, -10)],
    "triangle": [(0, 11.55), (10, -5.77)],
    "turtle": [(0, 15), (2.5, 13), (2, 9), (4, 7.5), (8, 10), (9.5, 7.5), (6, 4.5), (7, 0), (6, -3), (9, -6), (7, -8), (4, -6), (0, -9)],
}


class TurtleGraphicsError(Exception):
    """A turtle or the screen was given a value that it cannot use."""

    __module__ = "turtle"


class Terminator(Exception):
    """The program has kept drawing in the console after `bye()`."""


class Refusal(Explained, TurtleGraphicsError):
    """An error with a translated explanation."""


def choice(value: "Any", choices: "Iterable[str]") -> str:
    """Returns the value if it is one of the choices."""
    if value not in choices:
        raise Refusal("turtle-choice", value=repr(value), choices=", ".join(choices))
    return str(value)


class Pen:
    """The state of one turtle. The angle is in degrees, anticlockwise from east."""

    def __init__(self, shape: str, visible: bool, undo_steps: "int | None") -> None:
        self.shape, self.full_circle, self.resize_mode = shape, 360.0, "noresize"
        self.history: deque[tuple[Pen, int, int, int]] = deque(maxlen=min(undo_steps or 0, 1000))
        self.reset(0)
        self.visible = visible

    def reset(self, angle: float) -> None:
        self.x, self.y, self.angle = 0.0, 0.0, angle
        self.down, self.visible, self.speed = True, True, 3
        self.width: float = 1
        self.colour = self.fill_colour = "black"
        self.stretch, self.outline, self.tilt, self.shear = (1.0, 1.0), 1.0, 0.0, 0.0
        self.line: Part | None = None
        # The area that is being filled, which stays empty until the filling ends, and its corners so far.
        self.area: Part | None = None
        self.corners: list[Point] = []
        self.polygon: list[Point] | None = None
        self.is_recording = False

    def copy(self) -> "Pen":
        pen = object.__new__(Pen)
        pen.__dict__.update(self.__dict__)
        return pen

    def detached(self) -> "Pen":
        """Returns a copy for another drawing."""
        pen = self.copy()
        pen.history, pen.line, pen.area, pen.corners = deque(maxlen=self.history.maxlen), None, None, []
        pen.polygon = self.polygon and self.polygon[:]
        return pen


class Drawing:
    """The screen's settings, its turtles and what they have drawn."""

    def __init__(self) -> None:
        self.mode, self.title = "standard", ""
        self.window: Point | None = None
        self.canvas = (400, 300)
        self.world: tuple[float, float, float, float] | None = None
        self.shapes: dict[str, Polygons | Image] = {
            name: [((*half, *((-x, y) for x, y in reversed(half) if x)), None, None)] for name, half in HALVES.items()
        }
        # The files that have been loaded, by path.
        self.images: dict[str, Image] = {}
        self.serial = 0
        self.clear()

    def clear(self) -> None:
        self.background, self.tracer, self.delay = "white", 1, 10
        self.backdrop = "nopic"
        self.colour_mode: float = 1.0
        self.parts: list[Part] = []
        # Each turtle with its state, by the turtle's number.
        self.pens: dict[int, tuple[Any, Pen]] = {}
        self.default_turtle: Any = None
        self.bytes = 0

    def copy(self) -> "Drawing":
        drawing = object.__new__(Drawing)
        drawing.__dict__.update(self.__dict__)
        drawing.shapes, drawing.parts = dict(self.shapes), [part.copy() for part in self.parts]
        drawing.images = dict(self.images)
        drawing.pens = {key: (turtle, pen.detached()) for key, (turtle, pen) in self.pens.items()}
        return drawing

    def grow(self, size: int) -> None:
        if self.bytes + size > MOST_BYTES:
            raise Refusal("turtle-too-large")
        self.bytes += size

    def add(self, owner: int, part: Part) -> Part:
        self.grow(part.size())
        self.serial += 1
        part.owner, part.serial = owner, self.serial
        self.parts.append(part)
        return part

    def remove(self, unwanted: "list[Part]") -> None:
        if unwanted:
            self.bytes -= sum(part.size() for part in unwanted)
            gone = set(unwanted)
            self.parts = [part for part in self.parts if part not in gone]

    def size(self) -> "Point":
        return self.window or (800, 600)

    def edges(self) -> "_picture.Edges":
        width, height = self.size()
        return -width / 2, -height / 2, width / 2, height / 2

    def coordinates(self, x: float, y: float) -> "Point":
        """Converts the picture's coordinates to a turtle's."""
        if self.world:
            (left, bottom, right, top), (width, height) = self.world, self.size()
            return left + (x / (width - 20) + 0.5) * (right - left), bottom + (y / (height - 20) + 0.5) * (top - bottom)
        return float(round(x)), float(round(y))

    def pixel(self, x: float, y: float) -> "Point":
        """Converts a turtle's coordinates to the picture's."""
        if self.world:
            (left, bottom, right, top), (width, height) = self.world, self.size()
            return ((x - left) / (right - left) - 0.5) * (width - 20), ((y - bottom) / (top - bottom) - 0.5) * (height - 20)
        return x, y

    def colour(self, arguments: "tuple[Any, ...]") -> str:
        """Checks a colour that is given as a name, as three numbers, or as a tuple of them."""
        value = arguments[0] if len(arguments) == 1 else arguments
        if isinstance(value, str):
            if _colours.to_svg(value) is None:
                raise Refusal("turtle-colour-name", value=value)
            return value
        try:
            red, green, blue = (round(channel * 255 / self.colour_mode) for channel in value)
        except (TypeError, ValueError, OverflowError):
            raise Refusal("turtle-colour", value=repr(value)) from None
        if not all(0 <= channel <= 255 for channel in (red, green, blue)):
            raise Refusal("turtle-colour-range", value=repr(value))
        return _colours.from_channels([red, green, blue])

    def reported(self, colour: str) -> "str | tuple[float, ...]":
        """Returns a colour as the getters report it."""
        if not colour.startswith("#"):
            return colour
        return tuple(channel * self.colour_mode / 255 for channel in bytes.fromhex(paint(colour)[1:]))

    def figure(self, pen: Pen) -> "list[Part]":
        """Returns the turtle's shape at its position."""
        (across, along), outline, tilt, shear = (1.0, 1.0), 1.0, 0.0, 0.0
        if pen.resize_mode == "user":
            (across, along), outline, tilt, shear = pen.stretch, pen.outline, pen.tilt, pen.shear
        elif pen.resize_mode == "auto":
            across = along = max(1, pen.width / 5)
            outline = pen.width
        x, y = self.pixel(pen.x, pen.y)
        shape = self.shapes.get(pen.shape, [])
        if isinstance(shape, Image):
            return [shape.at(x, y)]
        cos, sin = math.cos(math.radians(pen.angle + tilt)), math.sin(math.radians(pen.angle + tilt))
        parts = []
        for corners, fill, edge in shape:
            stretched = [(across * right + shear * along * ahead, along * ahead) for right, ahead in corners]
            points = [(x + ahead * cos + right * sin, y + ahead * sin - right * cos) for right, ahead in stretched]
            stroke = _picture.stroke(paint(pen.colour if edge is None else edge), outline)
            parts.append(Part("polygon", f'fill="{paint(pen.fill_colour if fill is None else fill)}" {stroke}', points, outline))
        return parts

    def layers(self, drawn: "list[Part]", pens: "Iterable[Pen]") -> "list[Part]":
        """Returns the background image, the drawn parts and the turtles."""
        backdrop = self.images.get(self.backdrop)
        parts, room = [backdrop.at(0, 0), *drawn] if backdrop else drawn[:], MOST_BYTES // 4
        for pen in pens:
            if pen.visible and room > 0:
                figure = self.figure(pen)
                room -= sum(part.size() for part in figure)
                parts += figure
        return parts

    def document(self, parts: "list[Part]", edges: "_picture.Edges", render: "Callable[[Part], str]" = Part.svg) -> str:
        used = {part.markup.partition(" ")[0] for part in parts if part.tag == "use"}
        elements = [image.definition for image in self.images.copy().values() if image.reference in used]
        elements += (render(part) for part in parts if part.points)
        return _picture.document(elements, edges, paint(self.background), self.title)

    def svg(self) -> str:
        parts = self.layers(self.parts, (pen for _, pen in self.pens.values()))
        return self.document(parts, self.edges() if self.window or self.world else _picture.frame(parts))


def paint(colour: str) -> str:
    return _colours.to_svg(colour) or "none"


def finite(value: float) -> float:
    """Returns a number that can be drawn. Like any arithmetic, raises TypeError for a string."""
    if not math.isfinite(value + 0):
        raise Refusal("turtle-number", value=value)
    return value


_current: "ContextVar[Drawing | None]" = ContextVar("drawing", default=None)

# The drawing that the handler's module created at import time. Each call starts with a copy.
_prepared: "Drawing | None" = None

# Set only in the console.
live: "Window | None" = None


def current() -> Drawing:
    """Returns this call's drawing."""
    global _prepared
    if live:
        return live.drawing
    drawing = _current.get()
    if drawing is None:
        if _is_importing_handler():
            drawing = _prepared = Drawing()
        else:
            drawing = _prepared.copy() if _prepared else Drawing()
        _current.set(drawing)
    elif drawing is _prepared and not _is_importing_handler():
        # This call has imported the handler, and now runs it.
        drawing = drawing.copy()
        _current.set(drawing)
    return drawing


def _is_importing_handler() -> bool:
    frame: FrameType | None = sys._getframe()
    while frame:
        if frame.f_code.co_name == "<module>" and frame.f_globals.get("__name__") in ("handler", "function.handler"):
            return True
        frame = frame.f_back
    return False


def take_picture() -> "str | None":
    """Returns this call's drawing as SVG, or None if it has not used a turtle or the screen."""
    drawing = _current.get() or _prepared
    _current.set(None)
    return drawing.svg() if drawing else None
