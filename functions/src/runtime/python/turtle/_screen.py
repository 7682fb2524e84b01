"""The screen, and the shapes that can be registered with it."""

from . import _drawing
from ._drawing import Refusal, TurtleGraphicsError, choice, current, finite

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any


class Shape:
    """A polygon, or a compound of coloured polygons."""

    def __init__(self, type_: str, data: "Any" = None) -> None:
        if type_ not in ("polygon", "compound"):
            raise Refusal("turtle-images")
        self._polygons: _drawing.Polygons = []
        if type_ == "polygon":
            self._polygons.append((tuple((finite(x), finite(y)) for x, y in data), None, None))

    def addcomponent(self, poly: "Any", fill: "Any", outline: "Any" = None) -> None:
        colours = [current().colour((colour,)) for colour in (fill, fill if outline is None else outline)]
        self._polygons.append((tuple((finite(x), finite(y)) for x, y in poly), colours[0], colours[1]))


class TurtleScreen:
    """The surface that the turtles draw on, which becomes the response."""

    def bgcolor(self, *args: "Any") -> "Any":
        drawing = current()
        if not args:
            return drawing.reported(drawing.background)
        drawing.background = drawing.colour(args)

    def bgpic(self, picname: "str | None" = None) -> str:
        if picname not in (None, "nopic"):
            raise Refusal("turtle-images")
        return "nopic"

    def colormode(self, cmode: "float | None" = None) -> "Any":
        if cmode is None:
            return current().colour_mode
        if cmode not in (1, 255):
            raise Refusal("turtle-choice", value=repr(cmode), choices="1.0, 255")
        current().colour_mode = 1.0 if cmode == 1 else 255

    def mode(self, mode: "str | None" = None) -> "Any":
        drawing = current()
        if mode is None:
            return drawing.mode
        drawing.mode, drawing.world = choice(mode.lower(), ("standard", "logo", "world")), None
        self.reset()

    def setworldcoordinates(self, llx: float, lly: float, urx: float, ury: float) -> None:
        if finite(llx) == finite(urx) or finite(lly) == finite(ury):
            raise TurtleGraphicsError("the world has no width or no height; give two opposite corners")
        if current().mode != "world":
            self.mode("world")
        current().world = (llx, lly, urx, ury)

    def setup(self, width: float = 0.5, height: float = 0.75, startx: object = None, starty: object = None) -> None:
        """Sets the size of the picture. Fractions refer to a display of 1600 by 800 pixels."""
        sides = [side * whole if isinstance(side, float) and side <= 1 else side for side, whole in ((width, 1600), (height, 800))]
        current().window = (max(1, int(finite(sides[0]))), max(1, int(finite(sides[1]))))

    def screensize(self, canvwidth: "int | None" = None, canvheight: "int | None" = None, bg: "Any" = None) -> "Any":
        drawing = current()
        if canvwidth is None and canvheight is None and bg is None:
            return drawing.canvas
        drawing.canvas = (canvwidth or drawing.canvas[0], canvheight or drawing.canvas[1])
        if bg is not None:
            self.bgcolor(bg)

    def window_width(self) -> float:
        return current().size()[0]

    def window_height(self) -> float:
        return current().size()[1]

    def title(self, titlestring: object) -> None:
        current().title = str(titlestring)[:200]

    def clear(self) -> None:
        current().clear()

    def reset(self) -> None:
        for turtle in self.turtles():
            turtle.reset()

    def turtles(self) -> "list[Any]":
        return [turtle for turtle, _ in current().pens.values()]

    def register_shape(self, name: str, shape: "Any" = None) -> None:
        if shape is None or isinstance(shape, str):
            raise Refusal("turtle-images")
        current().shapes[name] = (shape if isinstance(shape, Shape) else Shape("polygon", shape))._polygons

    def getshapes(self) -> "list[str]":
        return sorted(current().shapes)

    def tracer(self, n: "int | None" = None, delay: "int | None" = None) -> "Any":
        if n is None:
            return current().tracer
        current().tracer = int(n)
        self.delay(delay)

    def delay(self, delay: "int | None" = None) -> "Any":
        if delay is None:
            return current().delay
        current().delay = int(delay)

    def no_animation(self) -> "Any":
        from contextlib import nullcontext

        return nullcontext()

    def textinput(self, title: str, prompt: str) -> "str | None":
        """Reads the next line of the request. Returns None if there is none, as if the dialogue had been cancelled."""
        try:
            return input()
        except EOFError:
            return None

    def numinput(
        self, title: str, prompt: str, default: "float | None" = None, minval: "float | None" = None, maxval: "float | None" = None
    ) -> "float | None":
        """Reads a number from the next line of the request. Returns the default if the line is empty or missing."""
        line = (self.textinput(title, prompt) or "").strip()
        if not line:
            return None if default is None else float(default)
        value = float(line)
        if minval is not None and not value >= minval:
            raise Refusal("turtle-input-small", value=line, limit=minval)
        if maxval is not None and not value <= maxval:
            raise Refusal("turtle-input-large", value=line, limit=maxval)
        return value

    def update(self, *args: object, **kwargs: object) -> None:
        """Does nothing, because a picture has no animation, keyboard, mouse or timer."""

    mainloop = done = exitonclick = bye = listen = onkey = onkeypress = onkeyrelease = onclick = onscreenclick = ontimer = update
    clearscreen, resetscreen, addshape = clear, reset, register_shape


SCREEN = TurtleScreen()


def Screen() -> TurtleScreen:
    """Returns the screen."""
    return SCREEN
