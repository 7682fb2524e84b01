"""Gives the function's other files the same state on a worker as in the caller.

The worker imports them, and then assigns copies of the caller's variables. For a variable that is large or cannot be copied, the caller
sends a fingerprint instead, and the worker checks that importing has produced the same value.
"""

from abc import ABCMeta
from enum import Enum, EnumMeta
from types import CellType, FunctionType, ModuleType

from _bramble import folder, main
from _bramble.jobs.fingerprint import CACHE, DEFINITIONS, HOME, SCALARS, fingerprint, is_generator

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator
    from typing import Any

    from _bramble.jobs.packer import Packer

    Fingerprints = dict[int, tuple[int, dict[int, Any]]]

# The attributes through which these types hold variables or further definitions.
ATTRIBUTES = {
    FunctionType: ("__defaults__", "__kwdefaults__"),
    CellType: ("cell_contents",),
    CACHE: ("__wrapped__",),
    staticmethod: ("__func__",),
    classmethod: ("__func__",),
    property: ("fget", "fset"),
}
# A value of this size is copied however many others there are.
SMALL_BYTES = 100
# The variables that this worker has checked. Its items may change them afterwards.
verified: set[tuple[str, int]] = set()


def members(owner: "Any") -> "dict[str, Any]":
    try:
        found = {name: getattr(owner, name) for name in ATTRIBUTES.get(type(owner), ())}
    except ValueError:
        return {}  # An empty cell.
    if type(owner) is not CellType:
        found = {name: value for name, value in found.items() if value is not None}
    if type(owner) is FunctionType:
        found |= {owner.__code__.co_freevars[index] + "()": cell for index, cell in enumerate(owner.__closure__ or ())}
    if isinstance(owner, EnumMeta):
        found |= owner.__members__
    if isinstance(owner, Enum):
        found |= {name: value for name, value in vars(owner).items() if not name.endswith("_")}
    if isinstance(owner, (ModuleType, FunctionType, type)):
        # Other metaclasses, such as that of enums, manage their classes' data themselves.
        has_data = type(owner) in (ModuleType, FunctionType, type, ABCMeta) or is_own_class(type(owner))
        for name, value in list(vars(owner).items()):
            is_method = type(value) in ATTRIBUTES and not isinstance(owner, ModuleType)
            if is_method or (has_data and not name.startswith(("__", "_abc_"))) or (name[:2] == "__" != name[-2:]):
                found[name] = value
    return found


def is_own_class(kind: type) -> bool:
    top = kind.__module__.partition(".")[0]
    return top in ("__main__", main.PACKAGE) or top in main.entries or top + ".py" in main.entries


def is_defined_here(module: ModuleType, owner: object, name: str, value: "Any") -> bool:
    """Returns whether a value is part of the module's definitions, as opposed to the contents of a variable."""
    if type(value) is FunctionType and value.__code__.co_filename == main.FILE:
        return False
    if issubclass(type(value), type) or (owner is module and type(value) in (FunctionType, CACHE)):
        return bool(value.__module__ == module.__name__ and getattr(value, "__name__", "") == name)
    return type(value) in ATTRIBUTES or (type(value) is owner and isinstance(value, Enum))


def walk(module: ModuleType) -> "Iterator[tuple[str, Any, bool]]":
    """Yields the path and value of each variable, including those of classes and functions, and whether it is a definition."""
    pending: list[tuple[str, Any]] = [(module.__name__, module)]
    visited = set()
    for path, owner in pending:
        for name, value in sorted(members(owner).items()):
            is_definition = is_defined_here(module, owner, name, value)
            yield f"{path}.{name}", value, is_definition
            if is_definition and id(value) not in visited:
                visited.add(id(value))
                # The closures of a library's decorators hold its caches.
                if type(value) is not FunctionType or value.__code__.co_filename.startswith(folder):
                    pending.append((f"{path}.{name}", value))
                elif hasattr(value, "__wrapped__"):
                    pending.append((f"{path}.{name}.__wrapped__", value.__wrapped__))
                    yield *pending[-1], True


def reserve_copy(value: object, packer: "Packer") -> bool:
    """Returns whether a variable can be copied, and if so, deducts its size from the packer's allowance."""
    from _bramble.jobs.packer import Packer, relocated

    kind: Any = type(value)
    is_value = kind in SCALARS or kind is object or kind.__eq__ is not object.__eq__ or issubclass(kind, DEFINITIONS)
    # A library may hold on to an object such as a session or a context, and would not use the copy.
    if not (is_value or is_own_class(kind) or callable(value)) or kind.__name__ == "Context":
        return False
    if id(value) in packer.aliases:
        return True  # It has been packed already.
    try:
        data = Packer(limit=max(packer.module_bytes_left, SMALL_BYTES)).pack(relocated(value))
    except Exception:
        return False
    packer.module_bytes_left -= len(data)
    return HOME.encode() not in data


def describe(module: ModuleType, packer: "Packer") -> "tuple[dict[str, object], dict[str, int]]":
    """Returns the variables to copy, and the checksums of the others."""
    from _bramble.jobs.packer import relocated

    cache = {} if packer.fingerprints is None else packer.fingerprints
    copies, checksums, kept = {}, {}, []
    for path, value, is_definition in walk(module):
        if is_definition:
            checksums[path] = fingerprint(value)[0]
            if type(value) is FunctionType and value.__code__.co_filename.startswith(folder):
                packer.include_imports(value.__code__)
        elif id(value) not in cache and reserve_copy(value, packer):
            copies[path] = value
        else:
            kept.append((path, value))
    parts_of = {path: mutable_parts(value) for path, value in copies.items()} if kept else {}
    for path, value in kept:
        checksums[path], parts = cache[id(value)] = cache.get(id(value)) or fingerprint(value)
        # A copy would no longer share its objects with this variable.
        kept += [(other, copies.pop(other)) for other in list(copies) if any(map(parts.__contains__, parts_of[other]))]
    packer.variables += map(id, copies.values())
    return {path: relocated(value) for path, value in copies.items()}, checksums


def mutable_parts(value: object) -> "dict[int, object]":
    """Returns the objects within a value whose identity may matter."""
    parts = fingerprint(value)[1].items()
    return {key: part for key, part in parts if type(part) in (list, dict, set, object) or is_own_class(type(part))}


def restore(states: "list[tuple[ModuleType, dict[str, object], dict[str, int]]]") -> None:
    """Applies the results of `describe`. Raises an error that names the variable if one differs."""
    found = {path: value for module, _, _ in states for path, value, _ in [(module.__name__, module, True), *walk(module)]}
    for _, _, checksums in states:
        for path, checksum in checksums.items():
            if (path, checksum) not in verified:
                if path not in found or fingerprint(found[path])[0] != checksum:
                    raise RuntimeError(f"`{path}` has changed since it was imported, and is too large or impossible to copy")
                verified.add((path, checksum))
                reseed(found[path])
    found |= {module.__name__: module for module, _, _ in states}
    for _, copies, _ in states:
        for path, value in copies.items():
            owner, _, name = path.rpartition(".")
            if path not in found or found[path] is not value:
                setattr(found[owner], name, value)


def reseed(value: "Any") -> None:
    """Prevents a generator that is seeded on import from giving every worker the same numbers."""
    if is_generator(value):
        if hasattr(value, "seed"):
            value.seed()
        else:
            value.bit_generator.state = type(value.bit_generator)().state
