"""Packs a value with the definitions and variables that it uses, so that workers never have to run handler.py.

cloudpickle takes classes and the interpreter's special types apart. It is slow to import, so that happens only when one is found. It is
not used for functions, because it drops their file names and separates the variables that closures share.
"""

import _pickle
import dis
import functools
import importlib
import io
import marshal
import os
import sys
import types
from enum import Enum
from types import BuiltinFunctionType, CellType, CodeType, FunctionType, MemberDescriptorType, MethodType, ModuleType

from _bramble import folder
from _bramble.jobs import task
from _bramble.jobs.fingerprint import CACHE, DEFINITIONS, SCALARS, fingerprint, is_generator

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

    from _bramble.jobs.modules import Fingerprints

# Each worker uses its own instance of these objects. A copy of a random generator would repeat the caller's numbers.
SINGLETONS = {
    "random": ["_inst"],
    "numpy.random.mtrand": ["_rand"],
    "dataclasses": ["MISSING", "_HAS_DEFAULT_FACTORY"],
    "os": ["environ"],
    "sys": ["stdout", "stderr"],
}
# The modules with types that need cloudpickle. It would also accept open files and memory views, but change their type.
SPECIAL_MODULES = ("builtins", "abc", "dataclasses", "typing", "_weakrefset")
NOT_SPECIAL = (BuiltinFunctionType, MethodType, type(str.upper), complex, range, object, memoryview)
FUNCTION_ATTRIBUTES = ("__name__", "__qualname__", "__module__", "__doc__", "__defaults__", "__kwdefaults__")
# How much of the variables of the function's other files is copied. They are sent with every chunk.
MODULE_BYTES = 64 << 10


class TooLarge(Exception):
    pass


class Output(io.BytesIO):
    limit = sys.maxsize

    def write(self, data: "Any") -> int:
        if self.tell() + memoryview(data).nbytes > self.limit:
            raise TooLarge
        return super().write(data.raw() if isinstance(data, vars(_pickle)["PickleBuffer"]) else data)


class Call:
    """Is unpickled as the result of calling a function."""

    def __init__(self, function: "Callable[..., object]", *arguments: object) -> None:
        self.parts = function, arguments

    def __reduce__(self) -> "tuple[Any, ...]":
        return self.parts


def relocated(value: object) -> object:
    """Makes a path within the source folder point to the receiver's folder."""
    return Call(task.in_folder, value[len(folder) - 1 :]) if type(value) is str and (value + "/").startswith(folder) else value


@functools.lru_cache(1024)
def names_in(code: CodeType) -> tuple[set[str], ...]:
    """Returns the globals that `code` reads, the names in its imports, and all its names."""
    steps = list(dis.get_instructions(code))
    read = {step.argval for step in steps if step.opname in ("LOAD_GLOBAL", "LOAD_NAME")}
    imported = {part for step in steps if step.opname in ("IMPORT_NAME", "IMPORT_FROM") for part in step.argval.split(".")}
    inner = [names_in(one) for one in code.co_consts if isinstance(one, CodeType)]
    return tuple(names.union(*(one[index] for one in inner)) for index, names in enumerate((read, imported, set(code.co_names))))


def submodules(module: object, names: set[str]) -> list[ModuleType]:
    """Returns the parts of a package that code with these names may use, such as `urllib.parse`."""
    if not isinstance(module, ModuleType):
        return []
    found = filter(None, (sys.modules.get(f"{module.__name__}.{name}") for name in sorted(names)))
    return [one for part in found for one in (part, *submodules(part, names))]


def has_identity(value: object) -> bool:
    return type(value) not in SCALARS and not issubclass(type(value), (*DEFINITIONS, tuple, BuiltinFunctionType, MethodType))


def is_built_in(kind: type) -> bool:
    return not isinstance(vars(kind).get("__module__"), str)


def is_importable(definition: "Any") -> bool:
    found: Any = sys.modules.get(definition.__module__)
    if found is sys.modules.get("handler"):
        return False
    for name in definition.__qualname__.split("."):
        found = getattr(found, name, None)
    return found is definition


@functools.lru_cache(256)
def resolved(path: str) -> str:
    return os.path.realpath(path)


def is_other_file(module: object) -> bool:
    """Returns whether a module is one of the function's own files or folders, apart from handler.py."""
    if type(module) is not ModuleType or module is sys.modules.get("handler"):
        return False
    path = vars(module).get("__file__") or next(iter(vars(module).get("__path__", ())), None)
    # The path may lead through the links that `layout` has made.
    return isinstance(path, str) and any((form(path) + "/").startswith(folder) for form in (str, resolved))


def contains_instances(value: "Any") -> bool:
    """Returns whether a value contains instances of classes that must be copied too."""
    if issubclass(type(value), DEFINITIONS):
        return False
    try:
        marshal.dumps(value)  # A quick test for plain data.
    except ValueError:
        kinds = set(map(type, fingerprint(value)[1].values()))
        return any(not (is_built_in(kind) or issubclass(kind, DEFINITIONS) or is_importable(kind)) for kind in kinds)
    return False


class Packer(_pickle.Pickler):
    """Writes a series of pickles: the value, the assignments that were postponed, and the state of the function's other files.

    That state is included only with `fingerprints`, which is a cache.
    """

    def __init__(self, fingerprints: "Fingerprints | None" = None, limit: int = sys.maxsize) -> None:
        self.output, self.fingerprints = Output(), fingerprints
        self.output.limit = limit
        super().__init__(self.output, protocol=-1)
        self.scopes: dict[int, dict[str, Any]] = {}
        self.postponed: list[Call] = []
        self.hooks: list[Call] = []
        self.modules: list[ModuleType] = []
        self.module_bytes_left = MODULE_BYTES
        # The identities of the variables' values.
        self.variables: list[int] = []
        # The identities of other files' variables that the value also uses directly, as after `from conf import RED`.
        self.aliases: set[int] = set()
        loaded = [(sys.modules[module], name) for module, names in SINGLETONS.items() if module in sys.modules for name in names]
        self.singletons = {id(getattr(*place)): place for place in loaded if hasattr(*place)}

    def pack(self, value: object) -> bytes:
        self.write(value)
        if self.modules:
            variables = {id(found) for module in self.modules for found in list(vars(module).values()) if has_identity(found)}
            self.aliases = variables & self.memo.copy().keys()
        if self.modules and self.fingerprints is not None:
            from _bramble.jobs.modules import describe

            self.output.limit += 3 * MODULE_BYTES
            # The list grows as one file leads to another.
            for module in self.modules:
                self.write((module, *describe(module, self)))
        for hook in self.hooks:
            self.write(hook)
        return self.output.getvalue()

    def write(self, value: object) -> None:
        self.dump(value)
        while self.postponed:
            self.dump(self.postponed.pop())

    def objects(self) -> "dict[int, Any]":
        """Returns the packed objects, numbered as by `task.unpack`."""
        return dict(self.memo.copy().values())

    def include(self, module: "Any") -> None:
        if is_other_file(module) and module not in self.modules:
            self.modules.append(module)

    def include_imports(self, code: CodeType) -> None:
        """Includes the files that a function imports only when it runs."""
        _, imported, names = names_in(code)
        is_dynamic = not names.isdisjoint(("import_module", "__import__"))
        for name, module in list(sys.modules.items()) if imported or is_dynamic else ():
            if is_dynamic or name.rpartition(".")[2] in imported:
                self.include(module)

    def postpone_instances(self, fill: "Callable[..., None]", target: object, values: "dict[str, Any]") -> "dict[str, Any]":
        """Returns the values that can be assigned at once. Instances wait until their classes have methods such as `__hash__`."""
        immediate = {}
        for name, value in values.items():
            if contains_instances(value):
                self.postponed.append(Call(fill, target, {name: value}))
            else:
                immediate[name] = relocated(value)
        self.variables += map(id, values.values())
        return immediate

    def reducer_override(self, value: "Any") -> "Any":
        kind: Any = type(value)
        if id(value) in self.singletons:
            return getattr, self.singletons[id(value)]
        if is_generator(value):
            raise TypeError("each copy of a random generator would give the same numbers")
        if issubclass(kind, DEFINITIONS):
            return self.reduce_definition(value)
        if kind is CellType:
            try:
                contents = {"cell_contents": value.cell_contents}
            except ValueError:
                contents = {}
            return task.new_cell, (), self.postpone_instances(task.fill, value, contents), None, None, task.fill
        if kind is functools.cached_property:
            return kind, (value.func,), {"attrname": value.attrname}
        if kind.__name__ == "PosixPath":
            return kind, (relocated(str(value)),)
        if issubclass(kind, BaseException) and not isinstance(kind.__reduce__, FunctionType):
            _, arguments, attributes = task.exception_parts(value)
            return task.new_exception, (kind, arguments), attributes
        if kind.__module__ in SPECIAL_MODULES and kind not in NOT_SPECIAL and kind in cloudpickle().Pickler.dispatch_table:
            return cloudpickle().Pickler.dispatch_table[kind](value)
        return NotImplemented

    def reduce_definition(self, value: "Any") -> "Any":
        if isinstance(value, ModuleType):
            if value is sys.modules.get("handler"):
                raise TypeError("handler.py cannot be used as a module")
            self.include(value)
            return importlib.import_module, (value.__name__,)
        if is_importable(value):
            self.include(sys.modules[value.__module__])
            return NotImplemented
        if type(value) is CACHE:
            return task.new_cache, (value.__wrapped__, value.cache_parameters())
        return self.reduce_class(value) if isinstance(value, type) else self.reduce_function(value)

    def reduce_function(self, function: FunctionType) -> "Any":
        original, (read, _, names) = function.__globals__, names_in(function.__code__)
        self.include_imports(function.__code__)
        scope: Any = sys.modules.get(original.get("__name__", ""))
        used = {}
        if not is_other_file(scope) or vars(scope) is not original:
            scope = self.scopes.setdefault(id(original), {name: original.get(name) for name in ("__name__", "__package__")})
            used = {name: original[name] for name in sorted(read) if name in original}
            if function.__code__.co_filename.startswith(folder):
                reflective = ({"globals"} & read - used.keys()) | ({"__subclasses__"} & names)
                self.postponed += [Call(task.decline, name) for name in reflective]
        attributes = {name: getattr(function, name) for name in FUNCTION_ATTRIBUTES} | vars(function)
        state = (
            self.postpone_instances(task.fill_globals, function, used),
            self.postpone_instances(task.fill, function, attributes),
            [part for value in used.values() for part in submodules(value, names)],
        )
        code = marshal.dumps(task.moved(function.__code__, folder, task.FOLDER))
        return task.new_function, (code, scope, function.__closure__), state, None, None, task.fill_function

    def reduce_class(self, kind: type) -> "Any":
        if is_built_in(kind):
            return cloudpickle()._class_reduce(kind) if kind in (*vars(types).values(), type(None)) else NotImplemented
        create, (*arguments, body_or_module, _, _), (members, _), _, _, fill = cloudpickle()._dynamic_class_reduce(kind)
        members = {name: member for name, member in members.items() if not isinstance(member, MemberDescriptorType)}
        # cloudpickle leaves out an enum's aliases and its members' attributes, and a class's slots and qualified name.
        if issubclass(kind, Enum):
            for name, member in kind.__members__.items():
                arguments[-1][name] = member.value
                members.pop(name, None)
                self.postponed.append(Call(task.fill, member, {key: part for key, part in vars(member).items() if key[-1] != "_"}))
        else:
            body_or_module["__qualname__"] = kind.__qualname__
            if "__slots__" in vars(kind):
                body_or_module["__slots__"] = vars(kind)["__slots__"]
        if hook := members.pop("__init_subclass__", None):
            # It has already run for the subclasses that are being copied.
            self.hooks.append(Call(setattr, kind, "__init_subclass__", hook))
        immediate = {"_abc_impl": members.pop("_abc_impl", None), **self.postpone_instances(task.fill, kind, members)}
        # With a tracking id, unpacking a class in the process that packed it would overwrite the original's methods.
        return create, (*arguments, body_or_module, None, None), (immediate, {}), None, None, fill


class ReferringPacker(Packer):
    """Packs an item or a result, with references in place of the objects that the receiver already has."""

    def __init__(self, reference: "Callable[[object], object]", fingerprints: "Fingerprints | None") -> None:
        self.reference = reference
        super().__init__(fingerprints)

    def persistent_id(self, value: object) -> object:
        return self.reference(value)

    def include(self, module: "Any") -> None:
        if self.reference(module) is None:
            super().include(module)


def cloudpickle() -> "Any":
    return importlib.import_module("_bramble.cloudpickle.cloudpickle")
