"""Packs a function with the variables and definitions that it uses, so that workers never have to run handler.py."""

import binascii
import dis
import functools
import importlib
import io
import marshal
import pickle
import sys
from types import CellType, CodeType, FunctionType, MappingProxyType, ModuleType

from _bramble import Mistake, folder
from _bramble.jobs import explained

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

MAX_KIB = 512
VERSION = f"{sys.version_info.major}.{sys.version_info.minor}"
# Stands for the source folder in file names, because it differs between nodes.
FOLDER = "<source>/"
# Each worker uses its own instance of these objects. A copy of a random generator would repeat the caller's numbers.
SINGLETONS = {
    "random": ["_inst"],
    "numpy.random.mtrand": ["_rand"],
    "dataclasses": ["MISSING", "_FIELD", "_FIELD_CLASSVAR", "_FIELD_INITVAR", "_HAS_DEFAULT_FACTORY"],
    "sys": ["stdout", "stderr"],
}


def moved(code: CodeType, old: str, new: str) -> CodeType:
    constants = tuple(moved(one, old, new) if isinstance(one, CodeType) else one for one in code.co_consts)
    return code.replace(co_filename=code.co_filename.replace(old, new, 1), co_consts=constants)


@functools.lru_cache(256)
def names_in(code: CodeType) -> tuple[set[str], set[str]]:
    """Returns the globals that `code` reads, and all its names."""
    read = {step.argval for step in dis.get_instructions(code) if step.opname in ("LOAD_GLOBAL", "LOAD_NAME")}
    inner = [names_in(one) for one in code.co_consts if isinstance(one, CodeType)]
    return read.union(*(one[0] for one in inner)), set(code.co_names).union(*(one[1] for one in inner))


def submodules(module: object, names: set[str]) -> list[ModuleType]:
    """Returns the parts of a package that code with these names may use, such as `urllib.parse`."""
    if not isinstance(module, ModuleType):
        return []
    found = filter(None, (sys.modules.get(f"{module.__name__}.{name}") for name in sorted(names)))
    return [one for part in found for one in (part, *submodules(part, names))]


def is_importable(definition: "Any") -> bool:
    found: Any = sys.modules.get(definition.__module__)
    if found is sys.modules.get("handler"):
        return False
    for name in definition.__qualname__.split("."):
        found = getattr(found, name, None)
    return found is definition or definition.__module__ == "builtins"


# Definitions are created empty and filled in afterwards, because they may refer to each other.


def new_function(code: bytes, scope: "dict[str, Any]", cells: "tuple[CellType, ...] | None") -> FunctionType:
    scope["__builtins__"] = vars(sys.modules["builtins"])
    return FunctionType(moved(marshal.loads(code), FOLDER, folder), scope, closure=cells)


def new_cell() -> CellType:
    return CellType()


def new_cache(function: "Callable[..., object]", parameters: "dict[str, Any]") -> object:
    return functools.lru_cache(**parameters)(function)


def fill(target: object, attributes: "dict[str, Any]") -> None:
    for name, value in attributes.items():
        setattr(target, name, value)


def fill_function(function: FunctionType, state: "tuple[Any, ...]") -> None:
    function.__globals__.update(state[0])
    fill(function, state[1])


class Packer(pickle.Pickler):
    """Also pickles modules, and the functions and classes that cannot be imported."""

    def __init__(self, file: io.BytesIO) -> None:
        super().__init__(file, pickle.HIGHEST_PROTOCOL)
        self.scopes: dict[int, dict[str, Any]] = {}
        loaded = [(sys.modules.get(module), name) for module, names in SINGLETONS.items() for name in names]
        self.singletons = {id(getattr(*place)): place for place in loaded if hasattr(*place)}

    def reducer_override(self, value: "Any") -> "Any":
        kind: Any = type(value)
        if id(value) in self.singletons:
            return getattr, self.singletons[id(value)]
        if kind.__name__ in ("Random", "Generator", "RandomState") and "random" in kind.__module__:
            raise TypeError("each copy of a random generator would give the same numbers")
        if kind is ModuleType and value is not sys.modules.get("handler"):
            return importlib.import_module, (value.__name__,)
        if kind is CellType:
            return new_cell, (), {} if value == CellType() else {"cell_contents": value.cell_contents}, None, None, fill
        if kind is MappingProxyType:
            return dict, (dict(value),)
        if kind is property:
            return property, (value.fget, value.fset, value.fdel)
        if kind in (staticmethod, classmethod):
            return kind, (value.__func__,)
        if not (kind in (FunctionType, type(names_in)) or isinstance(value, type)) or is_importable(value):
            return NotImplemented
        if kind is FunctionType:
            return self.function(value)
        if kind is type(names_in):
            return new_cache, (value.__wrapped__, value.cache_parameters())
        if kind is not type:
            raise TypeError(f"move the class `{value.__name__}` to a separate file")
        generated = ("__dict__", "__weakref__", "__slots__", *vars(value).get("__slots__", ()))
        members = {name: member for name, member in vars(value).items() if name not in generated}
        return type, (value.__name__, value.__bases__, {}), members, None, None, fill

    def function(self, function: FunctionType) -> "Any":
        original, (read, names) = function.__globals__, names_in(function.__code__)
        scope = self.scopes.setdefault(id(original), {name: original.get(name) for name in ("__name__", "__package__")})
        used = {name: original[name] for name in sorted(read) if name in original}
        attributes = {name: getattr(function, name) for name in ("__defaults__", "__kwdefaults__", "__dict__")}
        imports = [submodules(value, names) for value in used.values()]
        code = marshal.dumps(moved(function.__code__, folder, FOLDER))
        return new_function, (code, scope, function.__closure__), (used, attributes, imports), None, None, fill_function


def pack(function: object) -> str:
    if not callable(function):
        raise explained(TypeError, Mistake("map-not-a-function"))
    file = io.BytesIO()
    try:
        Packer(file).dump(function)
    except Exception as reason:
        raise explained(TypeError, Mistake("map-not-portable", reason=reason)) from None
    if file.tell() > MAX_KIB << 10:
        raise explained(ValueError, Mistake("map-too-large", limit=MAX_KIB))
    return f"{VERSION} {binascii.b2a_base64(file.getvalue(), newline=False).decode()}"


@functools.lru_cache(8)
def unpack(task: str, _job: str) -> "Any":
    """Returns the function. Each job gets its own copy, so that it starts with the caller's variables."""
    version, _, data = task.partition(" ")
    if version != VERSION:
        raise explained(RuntimeError, Mistake("map-other-python", caller=version, worker=VERSION))
    return pickle.loads(binascii.a2b_base64(data))
