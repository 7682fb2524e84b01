"""Turtle graphics as an SVG picture, which is the response to a call or is shown live in the console."""

from _bramble import in_check, in_console

from ._drawing import Terminator, TurtleGraphicsError, current, take_picture
from ._navigator import Navigator, Vec2D
from ._screen import SCREEN, Screen, Shape, TurtleScreen
from ._turtle import RawTurtle, Turtle

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

    # The functions that are created below.
    def __getattr__(name: str) -> Any: ...


__all__ = ["Pen", "RawPen", "RawTurtle", "Screen", "Shape", "Terminator", "Turtle", "TurtleGraphicsError", "TurtleScreen", "Vec2D"]

Pen, RawPen, _Screen = Turtle, RawTurtle, TurtleScreen

# The runtime calls this at the end of each call.
_take_picture = take_picture

if in_console and not in_check:
    from ._window import window as _live

    _live.watch(Navigator, Turtle, TurtleScreen)


def _on_default_turtle(method: "Callable[..., Any]") -> "Callable[..., Any]":
    def function(*args: "Any", **kwargs: "Any") -> "Any":
        drawing = current()
        if drawing.default_turtle is None:
            drawing.default_turtle = Turtle()
        return method(drawing.default_turtle, *args, **kwargs)

    function.__name__ = function.__qualname__ = method.__name__
    return function


# Every method is also a function. Where both have the same name, such as `clear`, the turtle's wins.
_functions = {name: getattr(SCREEN, name) for name in dir(SCREEN) if name[0] != "_"}
_functions.update({name: _on_default_turtle(getattr(Turtle, name)) for name in dir(Turtle) if name[0] != "_" and name != "screen"})
globals().update(_functions)
__all__ += _functions
