"""Shows the drawing in the console as it is made, and runs the functions that are bound to keys, clicks and timers.

Games depend on how fast Python's own turtle moves, so this one keeps the same pace. As in Tk, bound functions run in the main thread,
during `mainloop`, `update` and movements.
"""

import functools
import math
import threading
import time

from _bramble.console import events, print_traceback

from . import _drawing, _picture
from ._drawing import Drawing, Pen, Terminator, paint
from ._picture import Part

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from typing import Any

# The time between two positions of a moving turtle.
STEP_S = 0.05
# Roughly what Tk takes to redraw its window, which is all that slows down many game loops.
UPDATE_S = 0.004
# A bound function that runs for longer is probably the game's loop, so others may interrupt it.
EXCLUSIVE_S = 0.5
# Further keys and clicks are dropped while this many are waiting.
MAX_WAITING = 50
# Pixels around a turtle that still count as a hit, for fingers.
CLICK_MARGIN = 4

# Tk's names for the keys that browsers name differently.
KEYS = {
    **{"Arrow" + name: name for name in ("Up", "Down", "Left", "Right")},
    **{name: name + "_L" for name in ("Shift", "Control", "Alt")},
    **{" ": "space", "Enter": "Return", "Backspace": "BackSpace", "PageUp": "Prior", "PageDown": "Next"},
    **{"+": "plus", "-": "minus", "*": "asterisk", "/": "slash", "=": "equal", ",": "comma", ".": "period", ";": "semicolon"},
    **{"<": "less", ">": "greater", "?": "question", "!": "exclam", "[": "bracketleft", "]": "bracketright", "#": "numbersign"},
}


def key_name(key: str) -> str:
    """Also accepts `up` for `Up`, as online editors do."""
    name = KEYS.get(key, key)
    return name.lower() if len(name) > 1 else name


class Window:
    """The console's view of the one drawing that all threads share."""

    def __init__(self) -> None:
        self.drawing = Drawing()
        self.is_used = self.is_closed = False
        # The functions for each kind of event and its target: a key's name, a turtle's pen, or None for any.
        self.bindings: dict[tuple[str, Any], list[Callable[..., object]]] = {}
        # The calls that are waiting, each with the time at which it is due.
        self.timers: list[tuple[float, Any, tuple[float, ...]]] = []
        self.inputs: list[tuple[float, Any, tuple[float, ...]]] = []
        self.arrived = threading.Event()
        # The bound functions that are running, with their start times.
        self.running: list[tuple[object, float]] = []
        # For each turtle that is moving, its pen on the way and the line so far.
        self.moving: dict[Pen, tuple[Pen, list[Part]]] = {}
        self.steps, self.last_update = 0, 0.0
        self.has_paused = False
        self.edges = self.drawing.edges()
        self.markup: dict[Part, tuple[object, str]] = {}
        self.last_sent: object = None
        events.listeners.update(key=self.on_key, click=self.on_click)

    def watch(self, *classes: type) -> None:
        """Makes the public methods of these classes refresh the picture."""
        for kind in classes:
            for name, method in list(vars(kind).items()):
                if name == "__init__" or (name[0] != "_" and callable(method)):
                    setattr(kind, name, self.watched(method))

    def watched(self, method: "Callable[..., Any]") -> "Callable[..., Any]":
        @functools.wraps(method)
        def relay(*args: object, **kwargs: object) -> object:
            result = method(*args, **kwargs)
            self.is_used = True
            if self.drawing.tracer:
                self.show()
            if self.has_paused:
                self.has_paused = False
                self.run_due()
            return result

        return relay

    def show(self) -> None:
        if self.is_used and events.pending.get("turtle") != self.describe:
            events.publish("turtle", self.describe)

    def scene(self) -> "tuple[list[Part], list[Pen]]":
        parts, pens = self.drawing.parts[:], []
        # Only the last line can still grow.
        parts[-1:] = [part.copy() for part in parts[-1:]]
        for _, pen in self.drawing.pens.copy().values():
            shown, line = self.moving.get(pen, (pen, []))
            parts += line
            if shown.visible:
                pens.append(shown.copy())
        return parts, pens

    def describe(self, scene: "tuple[list[Part], list[Pen]] | None" = None) -> "list[events.Event]":
        """Runs in the thread that sends events, while the program keeps drawing."""
        parts, pens = scene or self.scene()
        drawing, listens = self.drawing, bool(self.bindings)
        is_fixed = drawing.window or drawing.world or listens
        self.edges = drawing.edges() if is_fixed else _picture.frame(parts, drawing.edges())
        earlier, self.markup = self.markup, {}

        def render(part: Part) -> str:
            state = len(part.points), part.points[-2:].tobytes(), part.markup
            known = earlier.get(part)
            self.markup[part] = known if known and known[0] == state else (state, part.copy().svg())
            return self.markup[part][1]

        svg = drawing.document(drawing.layers(parts, pens), self.edges, render).encode()
        if self.last_sent == (svg, listens):
            return []
        self.last_sent = svg, listens
        return events.picture("turtle", "image/svg+xml", svg, listens=listens)

    def pause(self, seconds: float) -> None:
        if self.is_closed:
            # As in Python's own turtle, a program that catches this may start again.
            self.is_closed = False
            raise Terminator
        if seconds > 0:
            time.sleep(seconds)
        self.has_paused = True

    def update(self) -> None:
        # The next frame may be half drawn by the time that this one is sent.
        events.publish("turtle", functools.partial(self.describe, self.scene()))
        self.pause(self.last_update + UPDATE_S - time.monotonic())
        self.last_update = time.monotonic()

    def animate(self, pen: Pen, hops: float) -> "Iterator[tuple[float, Pen, list[Part]]]":
        """Takes the time of a movement. Yields the share that is done, with a pen and an empty line for the caller to adjust."""
        tracer = self.drawing.tracer
        self.steps += 1
        if not tracer or self.steps % tracer:
            return
        seconds = (1 + int(hops) if tracer == 1 else 1) * self.drawing.delay / 1000
        count = max(1, round(seconds / STEP_S))
        try:
            for step in range(count):
                if step:
                    state: tuple[Pen, list[Part]] = pen.copy(), []
                    yield step / count, *state
                    self.moving[pen] = state
                self.show()
                self.pause(seconds / count)
        finally:
            self.moving.pop(pen, None)

    def move(self, pen: Pen, x: float, y: float) -> None:
        pixel = self.drawing.pixel
        start = pixel(pen.x, pen.y)
        for share, shown, line in self.animate(pen, pen.speed and math.dist(start, pixel(x, y)) / (3 * 1.1**pen.speed * pen.speed)):
            shown.x, shown.y = pen.x + share * (x - pen.x), pen.y + share * (y - pen.y)
            if pen.down:
                line.append(Part("polyline", _picture.stroke(paint(pen.colour), pen.width or 1), [start, pixel(shown.x, shown.y)]))

    def turn(self, pen: Pen, degrees: float) -> None:
        for share, shown, _ in self.animate(pen, pen.speed and abs(degrees) / (3 * pen.speed)):
            shown.angle += share * degrees

    def bind(self, kind: str, target: object, function: "Any", add: object = False) -> None:
        key, listened = (kind, key_name(str(target)) if isinstance(target, (str, int)) else target), bool(self.bindings)
        if function is None:
            self.bindings.pop(key, None)
        else:
            self.bindings[key] = [*(self.bindings.get(key, []) if add else []), function]
        if not listened:
            self.show()

    def on_key(self, event: "events.Event") -> None:
        kind = "key-down" if event["down"] else "key-up"
        name = key_name(event["key"])
        self.trigger(kind, name if (kind, name) in self.bindings else None)

    def on_click(self, event: "events.Event") -> None:
        left, bottom, right, top = self.edges
        x, y = left + event["x"] * (right - left), top - event["y"] * (top - bottom)
        place = self.drawing.coordinates(x, y)
        pens = [pen for _, pen in reversed(self.drawing.pens.copy().values()) if pen.visible]
        for pen in pens:
            is_bound = ("click", pen) in self.bindings or ("release", pen) in self.bindings
            if is_bound and any(part.covers(x, y, CLICK_MARGIN) for part in self.drawing.figure(pen)):
                self.trigger("click", pen, *place)
                self.trigger("release", pen, *place)
                break
        # The console reports no mouse movements, so a click drags the nearest turtle there.
        if draggable := [pen for pen in pens if ("drag", pen) in self.bindings]:
            self.trigger("drag", min(draggable, key=lambda pen: math.dist(place, (pen.x, pen.y))), *place)
        self.trigger("click", None, *place)

    def trigger(self, kind: str, target: object, *arguments: float) -> None:
        for function in self.bindings.get((kind, target), []):
            # A function that never returns must not fill the queue for the others.
            if sum(call[1] == function for call in self.inputs[:]) < MAX_WAITING:
                self.inputs.append((time.monotonic(), function, arguments))
        self.arrived.set()

    def schedule(self, function: object, milliseconds: float) -> None:
        if function is None:
            # `ontimer(step(), 100)` is a common slip, which Tk treats as a pause.
            self.pause(milliseconds / 1000)
        else:
            self.timers.append((time.monotonic() + max(milliseconds, 1) / 1000, function, ()))
            self.arrived.set()

    def run_due(self) -> None:
        now = time.monotonic()
        if threading.current_thread() is not threading.main_thread() or (self.running and now < self.running[-1][1] + EXCLUSIVE_S):
            return
        for calls in self.inputs, self.timers:
            for call in sorted(calls, key=lambda call: call[0]):
                due, function, arguments = call
                if due <= now and call in calls and all(function != other for other, _ in self.running):
                    calls.remove(call)
                    self.running.append((function, time.monotonic()))
                    try:
                        function(*arguments)
                    except Terminator:
                        self.close()
                    except Exception as error:
                        print_traceback(error)
                    finally:
                        self.running.pop()

    def mainloop(self) -> None:
        """Returns once nothing is left that could change the drawing."""
        # A bound function may restart the game, and so get here again.
        outer, self.running = self.running, []
        while not self.is_closed and (self.bindings or self.timers) and threading.current_thread() is threading.main_thread():
            events.publish("turtle", functools.partial(self.describe, self.scene()))
            due = min((call[0] for call in self.timers + self.inputs), default=None)
            self.arrived.wait(None if due is None else due - time.monotonic())
            self.arrived.clear()
            self.run_due()
        self.running = outer
        self.show()

    def exit_on_click(self) -> None:
        # In a game with keys, the click is needed to focus the picture.
        if (self.bindings or self.timers) and not any(kind.startswith("key") for kind, _ in self.bindings):
            self.bind("click", None, lambda x, y: self.close())
        self.mainloop()

    def close(self) -> None:
        self.is_closed = True
        for waiting in self.bindings, self.timers, self.inputs:
            waiting.clear()
        self.arrived.set()


window = _drawing.live = Window()
