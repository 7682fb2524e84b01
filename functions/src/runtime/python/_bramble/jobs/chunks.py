"""The caller's side of the protocol: builds chunks, and turns the responses into results and exceptions."""

import functools
import os

from _bramble import Mistake, in_check, jobs
from _bramble.jobs import explained, notice, settings, task, values
from _bramble.jobs.packer import Packer, TooLarge
from _bramble.jobs.shared import Shared

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator
    from typing import Any

    from _bramble.jobs.modules import Fingerprints

MAX_KIB = 512


def is_nested() -> bool:
    """Returns whether items must run in this process. Those of a check do, so that it starts no workers."""
    return jobs.is_worker or in_check or "Http_X_Bramble_Job" in os.environ


class Program:
    """A snapshot of a function, its variables and the interpreter's settings. It shares memory with an equal `previous` one."""

    def __init__(self, function: object, fingerprints: "Fingerprints", previous: "Program | None" = None) -> None:
        if not callable(function):
            raise explained(TypeError, Mistake("map-not-a-function"))
        if (mode := os.environ.get("map_mode", "")) not in ("", "exact"):  # noqa: SIM112
            raise explained(ValueError, Mistake("map-mode", value=mode))
        self.function = function
        self.fingerprints = None if is_nested() else fingerprints
        packer = Packer(self.fingerprints, MAX_KIB << 10)
        try:
            data = packer.pack(function)
        except TooLarge:
            raise explained(ValueError, Mistake("map-too-large", limit=MAX_KIB)) from None
        except Exception as reason:
            raise explained(TypeError, Mistake("map-not-portable", reason=reason)) from None
        self.text: str = task.to_text(data)
        self.settings = settings.capture(with_request=b"Http_" in data or bool(packer.modules))
        self.variables: list[int] = packer.variables
        self.has_aliases = bool(packer.aliases)
        self.shared: Shared = Shared()
        if previous and previous.text == self.text:
            self.text = previous.text
            if previous.function == function and previous.variables == self.variables:
                self.shared = previous.shared
                return
        self.shared.add("", packer.objects(), tracks_data=True)

    @functools.cached_property
    def copy(self) -> "tuple[object, Shared]":
        """The function and its objects for running chunks in this process, without changing the variables of handler.py if possible."""
        if self.has_aliases:
            return self.function, self.shared
        try:
            function, objects = task.unpack(self.text)
        except Exception:
            return self.function, self.shared
        shared = Shared()
        shared.add("", {number: value for number, value in objects.items() if f".{number}" in self.shared.objects}, tracks_data=True)
        return function, shared


class Chunk:
    """Consecutive calls, starting with item number `first`. With `stops`, none is made after one has failed."""

    def __init__(self, program: Program, first: int, stops: bool) -> None:
        self.program, self.first, self.stops = program, first, stops
        self.shared = Shared(program.shared)
        self.items: list[object] = []
        self.token = os.urandom(12).hex()

    def add(self, arguments: "tuple[object, ...]", keywords: "dict[str, object]") -> None:
        """Copies a call's arguments at once, because an iterator may reuse them."""
        item: object = arguments, keywords or ()
        if keywords or not all(map(values.is_json_scalar, arguments)):
            item, objects = values.pickled(item, self.shared, self.program.fingerprints)
            self.shared.add(len(self.items), objects, tracks_data=False)
        self.items.append(item)

    def body(self) -> bytes:
        program = {"task": task.VERSION, "exact": True, "program": self.program.text, "settings": self.program.settings}
        return values.encode({**program, "items": self.items, "stops": self.stops, "token": self.token})

    def run_here(self, is_live: bool) -> "Any":
        from _bramble.jobs import worker

        program = self.program
        function, objects = (program.function, program.shared) if is_live else program.copy
        shared, calls = worker.read_items(values.parse(self.body()), objects, restores_modules=False)
        return values.parse(values.encode(worker.run(function, shared, calls, self.stops)))

    def response(self, line: "Any", is_live: bool) -> "Any":
        if "status" not in line:
            return self.run_here(is_live)
        result = line["result"]
        if line["status"] != 200:
            failure = {"reason": str(result).strip(), "status": max(line["status"], 500)}
            return {"results": [None] * len(self.items), "errors": dict.fromkeys(map(str, range(len(self.items))), failure)}
        # A replica that does not recognise chunks passes them to the handler, whose response must never be unpickled.
        if not isinstance(result, dict) or result.get("receipt") != self.token:
            notice("map-declined", reason="a worker did not recognise the items")
        elif "declined" in result:
            notice("map-declined", reason=result["declined"])
        else:
            return result
        return self.run_here(is_live)

    def outcomes(self, line: "Any", is_live: bool) -> "Iterator[tuple[int, Any, bool]]":
        """Yields each item's index, its result or exception, and whether it failed.

        `is_live` means that the caller has been waiting since the snapshot, so the original function can be used in this process.
        """
        response = self.response(line, is_live)
        for position, result in enumerate(response["results"]):
            index = self.first + position
            if failure := response["errors"].get(str(position)):
                from _bramble.jobs.errors import rebuild

                yield index, rebuild(failure, index, self.shared), True
            else:
                yield index, values.unpickled(result, self.shared)[0], False
