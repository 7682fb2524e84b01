"""Keeps the parent's modules out of a fork's `sys.modules` until the function imports them."""

import _thread
import posix
import sys
import time

import _bramble
from _bramble.parent.recorder import POSTPONED, finders, machinery, needs, status, variables_read

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection
    from typing import Any

# These packages cannot be loaded twice in one process.
COMPILED = {"PIL", "numpy"}
# These look for plug-ins among all installed packages when they are imported.
EXTENSIBLE = {"pkg_resources", "pygal"}
# `kit` sets these, and only compiled code reads them.
THREAD_COUNTS = {b"OPENBLAS_NUM_THREADS", b"OMP_NUM_THREADS"}
BARE_KIB = status("VmRSS")

modules: "dict[str, Any]" = {}
# The names that each module needs. A fork copies every page on which it touches an object, so they are one string.
dependencies: dict[str, str] = {}
# The package of each submodule that has to be imported separately, such as `urllib.request`.
detached: "dict[str, Any]" = {}
# The top-level modules that come from the kit.
from_kit: set[str] = set()
parent_size = {"modules": 0, "VmRSS": 0, "RssAnon": 0}
lock = _thread.RLock()
first_stderr = sys.stderr


def with_dependencies(name: str) -> set[str]:
    """Returns the hidden modules that importing `name` would load."""
    found, pending = {name}, [name]
    while pending:
        for other in dependencies.get(pending.pop(), "").split():
            if other not in found and other not in sys.modules:
                found.add(other)
                pending.append(other)
    return {other for other in found if other in modules}


def hide_all() -> None:
    loaded = dict(sys.modules)
    for name in filter(None, needs):
        dependencies[name] = " ".join([*dependencies.get(name, "").split(), *needs[name]])
        needs[name].clear()
        if name in loaded:
            modules[name] = sys.modules.pop(name)
    included = {package: with_dependencies(package) for package in {name.rpartition(".")[0] for name in modules}}
    for name, module in modules.items():
        package, _, part = name.rpartition(".")
        if not package and str(vars(module).get("__file__")).startswith(tuple(_bramble.kit_folders)):
            from_kit.add(name)
        if name not in included[package] and package in loaded and vars(loaded[package]).get(part) is module:
            detached[name] = loaded[package]
            del vars(loaded[package])[part]
    sys.meta_path[:] = [finder for finder in sys.meta_path if not finders[finder]]
    parent_size.update(modules=len(modules), VmRSS=status("VmRSS"), RssAnon=status("RssAnon"))


def restore(names: "Collection[str]") -> None:
    for name in names:
        if name in detached:
            vars(detached.pop(name))[name.rpartition(".")[2]] = modules[name]
    sys.meta_path += [finder for finder, owner in finders.items() if owner in names]
    sys.modules.update({name: modules.pop(name) for name in names})


def restore_all() -> None:
    restore(set(modules))


def forget(packages: set[str]) -> None:
    """Makes the function load these packages itself, unless it already uses them."""
    if packages := {package for package in packages if package in modules}:
        for name in [name for name in modules if name.partition(".")[0] in packages]:
            del modules[name]


def refresh(names: set[str]) -> None:
    """Repeats the steps of these modules' imports that depend on the process or the time."""
    loaded = sys.modules
    if "os" in names:
        loaded["os"].environ._data = loaded["os"].environb._data = posix.environ
    if "threading" in names:
        for start in "start_new_thread", "start_joinable_thread":
            if hasattr(loaded["threading"], "_" + start):
                setattr(loaded["threading"], "_" + start, getattr(_thread, start))
    if "logging" in names:
        logging = vars(loaded["logging"])
        logging["_startTime"] = time.time_ns() if isinstance(logging["_startTime"], int) else time.time()
        for reference in logging["_handlerList"]:
            if vars(reference()).get("stream") is first_stderr:
                reference().stream = sys.stderr
    if "zoneinfo" in names and b"PYTHONTZPATH" in posix.environ:
        loaded["zoneinfo"].reset_tzpath()
    if "PIL.Image" in names:
        loaded["PIL.Image"]._apply_env_variables()
    if "numpy.random" in names:
        # `random` does this itself after every fork.
        loaded["numpy.random"].seed()
    for name in names & COMPILED:
        loaded["_bramble.kit"].prepare(name)
    for name in names & POSTPONED.keys():
        __import__(POSTPONED[name], fromlist=["adapt"]).adapt(loaded[name])


def surroundings() -> object:
    return list(sys.path), {name: value for name, value in posix.environ.items() if name in variables_read and name not in THREAD_COUNTS}


class Importer:
    """Imports a hidden module by revealing it, together with its dependencies."""

    expected: object = None

    @classmethod
    def find_spec(cls, name: str, path: object = None, target: object = None) -> "Any":
        # Other callers, such as `importlib.util.find_spec`, want to know about the real file.
        if name not in modules or sys._getframe(1).f_back.f_code.co_name != "_find_and_load_unlocked":  # type: ignore[union-attr]
            return None
        if (name in from_kit or name == "sysconfig") and surroundings() != cls.expected:
            # A wheel has done this, because `conflicts` would have found it in the function's own code.
            found = sys.modules["_frozen_importlib_external"].PathFinder.find_spec(name)
            is_replaced = not found or not str(found.origin).startswith(tuple(_bramble.kit_folders))
            forget(from_kit - COMPILED | ({name} if is_replaced else set()))
        module = modules.get(name)
        if module and name == "numpy":
            for variable, _ in posix.environ.items() - _bramble.initial_environment.items():
                if variable.startswith((b"NPY_", b"NUMPY_")):
                    raise ImportError(f"{variable.decode()} was set too late for numpy. Set it in the function's settings instead.")
        return module and machinery["ModuleSpec"](name, cls, loader_state=(module, module.__spec__))

    @staticmethod
    def create_module(spec: "Any") -> "Any":
        return spec.loader_state[0]

    @staticmethod
    def exec_module(module: "Any") -> None:
        spec = module.__spec__
        with lock:
            names = with_dependencies(spec.name)
            restore(names)
        try:
            refresh(names)
        finally:
            module.__spec__ = spec.loader_state[1]


def offer() -> None:
    """Lets the function import the hidden modules."""
    if _bramble.packages:
        forget(EXTENSIBLE)
    Importer.expected = surroundings()
    sys.meta_path.insert(0, Importer)


def size_without_parent() -> int:
    """Estimates how many bytes a new interpreter would occupy after the same imports."""
    share = 1 - len(modules) / parent_size["modules"]
    return int(BARE_KIB + share * (parent_size["VmRSS"] - BARE_KIB) + max(0, status("RssAnon") - parent_size["RssAnon"])) << 10
