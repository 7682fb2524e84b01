"""Computes a checksum of any value, to find out whether it has changed or differs between two interpreters.

Pickles cannot be compared instead: they depend on the order of sets and on which strings are shared, and some values have none.
"""

import copyreg
import functools
import marshal
from binascii import crc32
from types import FunctionType, MappingProxyType, ModuleType

from _bramble import folder

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Container
    from typing import Any

SCALARS = frozenset((type(None), bool, int, float, complex, str, bytes))
CACHE: "Any" = type(functools.cache(len))
DEFINITIONS = (type, FunctionType, ModuleType, CACHE)
# The source folder differs between nodes, so it is left out of strings.
HOME = folder[:-1]
# Long lists are read in slices, to save memory.
SLICE = 4096


def is_generator(value: object) -> bool:
    kind = type(value)
    return kind.__name__ in ("Random", "Generator", "RandomState") and "random" in kind.__module__


def contents(value: "Any") -> "Any":
    """Returns a sequence of the values that a value consists of, as far as they can be read."""
    kind: Any = type(value)
    if kind in (list, tuple):
        return value
    if kind in (dict, MappingProxyType):
        return [*value, *value.values()]
    if kind is FunctionType:
        return value.__qualname__, value.__code__.co_filename, value.__code__.co_firstlineno
    if issubclass(kind, DEFINITIONS):
        return (getattr(value, "__name__", ""),)
    try:
        if kind in (set, frozenset):
            return sorted(value, key=None if set(map(type, value)) in ({str}, {int}) else repr)
        if kind is bytearray:
            return (crc32(value),)
        if kind.__name__ == "ndarray" and value.flags.c_contiguous and value.dtype.kind in "biufc":
            return value.shape, value.dtype.str, crc32(value)
        if kind.__name__ == "PosixPath":
            return (str(value),)
        if (kind.__module__, kind.__name__) == ("sqlite3", "Connection"):
            return (value.total_changes,)
        if is_generator(value):
            return ()
        reduced: Any = copyreg.dispatch_table[kind](value) if kind in copyreg.dispatch_table else kind.__reduce_ex__(value, 4)
        return (reduced,) if isinstance(reduced, str) else (*reduced[1:3], *(tuple(items or ()) for items in reduced[3:5]))
    except Exception:
        return ()


def fingerprint(root: object, boundary: "Container[int]" = ()) -> "tuple[int, dict[int, Any]]":
    """Returns the checksum, and the objects within `root` by their identity. For those in `boundary`, only the identity counts."""
    checksum, pending = 0, [(root,) if type(root) in SCALARS else root]
    found, numbers = {id(root): root}, {id(root): 0}

    def placeholder(part: object) -> object:
        if type(part) is tuple and id(part) not in boundary:
            if SCALARS.issuperset(map(type, part)) and not any(type(one) is str and HOME in one for one in part):
                return part
            pending.append(part)
            return ...
        if id(part) not in found:
            found[id(part)], numbers[id(part)] = part, id(part) if id(part) in boundary else len(numbers)
            if id(part) not in boundary:
                pending.append(part)
        return [numbers[id(part)]]

    while pending:
        value = pending.pop()
        parts = contents(value)
        checksum = crc32(type(value).__name__.encode(), checksum)
        for start in range(0, len(parts), SLICE):
            piece = parts[start : start + SLICE]
            if not SCALARS.issuperset(map(type, piece)):
                piece = [part if type(part) in SCALARS else placeholder(part) for part in piece]
            # Later versions of the format depend on reference counts.
            data = marshal.dumps(piece, 2)
            if HOME.encode() in data:
                data = marshal.dumps([part.replace(HOME, "") if type(part) is str else part for part in piece], 2)
            checksum = crc32(data, checksum)
    return checksum, found
