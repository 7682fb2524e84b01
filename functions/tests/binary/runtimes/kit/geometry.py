"""A function that sends Bramble's turtle and CPython's navigator on the same random walks."""

import math
import random
import runpy
import sys
import sysconfig
import turtle
from typing import Any
from unittest.mock import MagicMock


def reference_class() -> Any:
    # The navigator needs no window, but its module imports Tk.
    sys.modules["tkinter"] = MagicMock(Frame=type("Frame", (), {}), Canvas=type("Canvas", (), {}))
    navigator: Any = runpy.run_path(sysconfig.get_path("stdlib") + "/turtle.py")["TNavigator"]

    class Reference(navigator):  # type: ignore[misc]
        path: list[tuple[float, float]] = []

        def _goto(self, end: tuple[float, float]) -> None:
            self.path = [*self.path, end]
            super()._goto(end)

    return Reference


def random_step(dice: random.Random) -> "tuple[Any, ...]":
    a, b = (dice.choice([dice.randint(-4, 4) * 45, dice.uniform(-400, 400)]) for _ in range(2))
    # As an angle, these are never more than two turns.
    extent = dice.uniform(-12, 12)
    steps: list[tuple[Any, ...]] = [(name, a) for name in ("forward", "back", "left", "right", "setx", "sety", "setheading", "circle")]
    steps += [("goto", a, b), ("setpos", (a, b)), ("circle", a, extent), ("circle", a, b, dice.randint(1, 9))]
    return dice.choice([*steps, ("home",), ("radians",), ("degrees",), ("degrees", 400)])


def handle(event: object, context: object) -> str:
    reference = reference_class()
    for seed in range(60):
        dice, mode = random.Random(seed), ("standard", "logo")[seed % 2]
        turtle.mode(mode)
        ours, theirs = turtle.Turtle(), reference(mode)
        ours.begin_poly()
        for _ in range(30):
            name, *arguments = step = random_step(dice)
            for each in (ours, theirs):
                getattr(each, name)(*arguments)
            for mine, expected in ((ours.heading(), theirs.heading()), (ours.towards(7, -3), theirs.towards(7, -3))):
                assert abs(math.remainder(mine - expected, theirs._fullcircle)) < 1e-6, (seed, step, mine, expected)
            assert abs(ours.distance(1, 2) - theirs.distance(1, 2)) < 1e-6, (seed, step)
        path = (ours.get_poly() or ())[1:]
        assert len(path) == len(theirs.path), seed
        assert max(map(math.dist, path, theirs.path)) < 1e-6, seed
    return "the same"
