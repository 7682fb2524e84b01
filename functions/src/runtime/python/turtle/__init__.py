"""Turtle graphics without a window: the drawing becomes the function's response, as an SVG picture."""

from ._drawing import TurtleGraphicsError, current, take_picture
from ._navigator import Vec2D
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


class Terminator(Exception):
    """Never raised, because there is no window to close. Programs may still catch it."""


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
