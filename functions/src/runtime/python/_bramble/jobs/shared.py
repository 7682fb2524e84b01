"""Preserves the identity of objects on their way to a worker and back.

An item may be an object that the function also reaches through a variable, and a result may contain the caller's objects or instances of
its classes. Both sides number what they have exchanged, and send only the number of an object that has not changed since.
"""

from collections import ChainMap

from _bramble.jobs.fingerprint import DEFINITIONS, SCALARS, fingerprint

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, MutableMapping
    from typing import Any


class Shared:
    """The objects of a program, or those of a chunk together with its `program`."""

    def __init__(self, program: "Shared | None" = None) -> None:
        self.objects: MutableMapping[str, Any] = ChainMap({}, program.objects) if program else {}
        # The key and the checksum of each object that may be sent as a reference, by its identity. Definitions have no checksum.
        self.known: MutableMapping[int, tuple[str, int | None]] = ChainMap({}, program.known) if program else {}

    def add(self, prefix: object, objects: "dict[int, Any]", tracks_data: bool) -> None:
        """Records the objects of one pickle. Without `tracks_data`, this side will only refer to the definitions among them."""
        data = {}
        for number, value in objects.items():
            if type(value) not in SCALARS:
                key = f"{prefix}.{number}"
                self.objects[key] = value
                if issubclass(type(value), DEFINITIONS):
                    self.known[id(value)] = key, None
                elif tracks_data:
                    self.known[id(value)], data[key] = (key, None), value
        for key, value in data.items():
            self.known[id(value)] = key, fingerprint(value, self.known)[0]

    def references(self) -> "Callable[[object], str | None]":
        """Returns a function that gives an object's key, unless it must be copied. It is valid until the user's code runs again."""
        unchanged: set[int] = set()
        changed: set[int] = set()

        def reference(root: object) -> "str | None":
            if type(root) in SCALARS or id(root) not in self.known:
                return None
            pending, visited = [root], set()
            while pending:
                value = pending.pop()
                expected = self.known.get(id(value), ("", None))[1]
                if expected is not None and id(value) not in unchanged and id(value) not in visited:
                    visited.add(id(value))
                    checksum, parts = fingerprint(value, self.known)
                    if checksum != expected or not changed.isdisjoint(parts):
                        changed.update((id(value), id(root)))
                        return None
                    pending += parts.values()
            unchanged.update(visited)
            return self.known[id(root)][0]

        return reference
