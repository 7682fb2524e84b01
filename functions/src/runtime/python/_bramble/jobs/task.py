"""Rebuilds what `packer` has packed. Pickles refer to this module and its functions by name."""

import _pickle
import binascii
import functools
import io
import marshal
import sys
from types import CellType, CodeType, FunctionType, ModuleType

from _bramble import Mistake, folder
from _bramble.jobs import explained

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

    from _bramble.jobs.shared import Shared

VERSION = f"{sys.version_info.major}.{sys.version_info.minor}"
# Stands for the source folder in file names, because it differs between nodes.
FOLDER = "<source>/"


def to_text(data: "bytes | bytearray") -> str:
    return binascii.b2a_base64(data, newline=False).decode()


def check_version(task: str) -> None:
    """Raises an error unless the caller has the same Python, whose version is the first word of `task`."""
    if (version := task.partition(" ")[0]) != VERSION:
        raise explained(RuntimeError, Mistake("map-other-python", caller=version, worker=VERSION))


def unpack(text: str, shared: "Shared | None" = None, restores_modules: bool = False) -> "tuple[Any, dict[int, Any]]":
    """Returns a value, and all the objects that it consists of by their number."""
    data = binascii.a2b_base64(text)
    file = io.BytesIO(data)
    unpacker = Unpacker(file)
    unpacker.shared = shared
    value, states = unpacker.load(), []
    while file.tell() < len(data):
        if state := unpacker.load():
            states.append(state)
    if states and restores_modules:
        from _bramble.jobs.modules import restore

        restore(states)
    objects: dict[int, Any] = unpacker.memo.copy()
    # In a cycle, an object may be added to a set before it has the attributes that its hash depends on.
    if not all(all(map(found.__contains__, found)) for found in objects.values() if issubclass(type(found), (set, frozenset, dict))):
        raise ValueError("a set or dictionary has members that refer back to it")
    return value, objects


class Unpacker(_pickle.Unpickler):
    shared: "Any"

    def persistent_load(self, key: object) -> object:
        return self.shared.objects[key]


def moved(code: CodeType, old: str, new: str) -> CodeType:
    constants = tuple(moved(one, old, new) if isinstance(one, CodeType) else one for one in code.co_consts)
    return code.replace(co_filename=code.co_filename.replace(old, new, 1), co_consts=constants)


def decline(name: str) -> None:
    raise RuntimeError(f"`{name}()` needs the whole program")


def in_folder(rest: str) -> str:
    return folder[:-1] + rest


# Definitions are created empty and filled in afterwards, because they may refer to each other.


def new_function(code: bytes, scope: "dict[str, Any] | ModuleType", cells: "tuple[CellType, ...] | None") -> FunctionType:
    variables = scope if isinstance(scope, dict) else vars(scope)
    variables["__builtins__"] = vars(sys.modules["builtins"])
    return FunctionType(moved(marshal.loads(code), FOLDER, folder), variables, closure=cells)


def new_cell() -> CellType:
    return CellType()


def new_cache(function: "Callable[..., object]", parameters: "dict[str, Any]") -> object:
    return functools.lru_cache(**parameters)(function)


def fill(target: object, attributes: "dict[str, Any]") -> None:
    for name, value in attributes.items():
        setattr(target, name, value)


def fill_globals(function: FunctionType, variables: "dict[str, Any]") -> None:
    function.__globals__.update(variables)


def fill_function(function: FunctionType, state: "tuple[Any, ...]") -> None:
    fill_globals(function, state[0])
    fill(function, state[1])


def built_in_bases(kind: type) -> "list[Any]":
    return [base for base in kind.__mro__ if getattr(sys.modules["builtins"], base.__name__, None) is base]


def exception_parts(error: BaseException) -> "tuple[Any, ...]":
    """Returns an exception's class, arguments and attributes."""
    _, arguments, *state = built_in_bases(type(error))[0].__reduce__(error)
    return type(error), arguments, state[0] if state else {}


def new_exception(kind: type, arguments: "tuple[object, ...]") -> Exception:
    """Bypasses the class's own constructor, whose parameters often differ from the exception's `args`."""
    base = built_in_bases(kind)[0]
    error: Exception = base.__new__(kind, *arguments)
    base.__init__(error, *arguments)
    return error
