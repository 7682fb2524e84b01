"""The screen, and the shapes that can be registered with it."""

from _bramble import in_check, in_console

from . import _drawing
from ._drawing import Refusal, TurtleGraphicsError, choice, current, finite

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

    from ._picture import Image


def load_image(path: str) -> "Image":
    from ._images import load

    return load(path)


def bind(kind: str, target: object, function: object, button: object = 1, add: object = None) -> None:
    """Binds a function to an event of the console, which has only the first mouse button."""
    if _drawing.live and str(button) == "1":
        _drawing.live.bind(kind, target, function, add)


def parse_number(line: str, least: "float | None", most: "float | None") -> float:
    value = float(line)
    if least is not None and not value >= least:
        raise Refusal("turtle-input-small", value=line, limit=least)
    if most is not None and not value <= most:
        raise Refusal("turtle-input-large", value=line, limit=most)
    return value


class Shape:
    """An image, a polygon, or a compound of coloured polygons."""

    def __init__(self, type_: str, data: "Any" = None) -> None:
        self._image = load_image(data) if choice(type_, ("polygon", "compound", "image")) == "image" else None
        self._polygons: _drawing.Polygons = []
        if type_ == "polygon":
            self._polygons.append((tuple((finite(x), finite(y)) for x, y in data), None, None))

    def addcomponent(self, poly: "Any", fill: "Any", outline: "Any" = None) -> None:
        colours = [current().colour((colour,)) for colour in (fill, fill if outline is None else outline)]
        self._polygons.append((tuple((finite(x), finite(y)) for x, y in poly), colours[0], colours[1]))


class TurtleScreen:
    """The surface that the turtles draw on. Keys, clicks and timers work only in the console."""

    def bgcolor(self, *args: "Any") -> "Any":
        drawing = current()
        if not args:
            return drawing.reported(drawing.background)
        drawing.background = drawing.colour(args)

    def bgpic(self, picname: "str | None" = None) -> str:
        if picname is not None:
            if picname != "nopic":
                load_image(picname)
            current().backdrop = picname
        return current().backdrop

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
        if _drawing.live:
            _drawing.live.bindings.clear()

    def reset(self) -> None:
        for turtle in self.turtles():
            turtle.reset()

    def turtles(self) -> "list[Any]":
        return [turtle for turtle, _ in current().pens.values()]

    def register_shape(self, name: str, shape: "Any" = None) -> None:
        if shape is None or isinstance(shape, str):
            shape = Shape("image", shape or name)
        elif not isinstance(shape, Shape):
            shape = Shape("polygon", shape)
        current().shapes[name] = shape._image or shape._polygons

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
        from contextlib import ExitStack

        restore = ExitStack()
        restore.callback(self.tracer, self.tracer())
        self.tracer(0)
        return restore

    def textinput(self, title: str, prompt: str) -> "str | None":
        """Reads a line of input. Returns None if there is none, as if the dialogue had been cancelled."""
        try:
            if _drawing.live:
                _drawing.live.show()
                return input(f"{prompt or title}".rstrip() + " ")
            return input()
        except EOFError:
            return None

    def numinput(
        self, title: str, prompt: str, default: "float | None" = None, minval: "float | None" = None, maxval: "float | None" = None
    ) -> "float | None":
        """Reads a number. Returns the default if the line is empty or missing. The console asks again after a mistake."""
        while line := (self.textinput(title, prompt if default is None else f"{prompt} [{default}]") or "").strip():
            try:
                return parse_number(line, minval, maxval)
            except (ValueError, Refusal) as error:
                if not _drawing.live:
                    raise
                from _bramble.console import notify

                notify(error if isinstance(error, Refusal) else Refusal("not-number", value=repr(line)))
        return None if default is None else float(default)

    def listen(self, *args: object, **kwargs: object) -> None:
        """Does nothing, because the console sends keys as soon as one is bound."""

    def update(self) -> None:
        if _drawing.live:
            _drawing.live.update()

    def mainloop(self) -> None:
        if _drawing.live:
            _drawing.live.mainloop()

    def exitonclick(self) -> None:
        if _drawing.live:
            _drawing.live.exit_on_click()

    def bye(self) -> None:
        if _drawing.live:
            _drawing.live.close()

    def ontimer(self, fun: object, t: float = 0) -> None:
        if _drawing.live:
            _drawing.live.schedule(fun, t)

    def onkey(self, fun: object, key: str) -> None:
        bind("key-up", key, fun)

    def onkeypress(self, fun: object, key: "str | None" = None) -> None:
        bind("key-down", key or None, fun)

    def onclick(self, fun: object, btn: int = 1, add: object = None) -> None:
        bind("click", None, fun, btn, add)

    if in_check or not in_console:
        # Calls and checks ignore these, whatever their arguments are.
        update = mainloop = exitonclick = bye = ontimer = onkey = onkeypress = onclick = listen  # noqa: F811

    done, onkeyrelease, onscreenclick = mainloop, onkey, onclick
    clearscreen, resetscreen, addshape = clear, reset, register_shape


SCREEN = TurtleScreen()


def Screen() -> TurtleScreen:
    """Returns the screen."""
    return SCREEN
