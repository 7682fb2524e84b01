"""Compiles handler.py without running it, and decides how to serve it."""

import posix
import sys

from _bramble import Mistake, folder, like_openfaas, template

TYPE_CHECKING = False
if TYPE_CHECKING:
    from types import CodeType, ModuleType

FILE = folder + "handler.py"
entries = posix.listdir(folder)
# As in OpenFaaS's templates, the code is a package called `function`, unless it has its own module of that name.
PACKAGE = "_function" if "function" in entries or "function.py" in entries else "function"


def read() -> bytes:
    with open(FILE, "rb") as file:
        return file.read()


def compile_file() -> "CodeType":
    if template not in ("", "bramble") and not like_openfaas:
        raise Mistake("unknown-template", value=template)
    return compile(read(), FILE, "exec", dont_inherit=True)


def package() -> "ModuleType":
    """Returns the package that contains the function's files."""
    found = sys.modules.setdefault(PACKAGE, type(sys)(PACKAGE))
    vars(found).update(__path__=[folder[:-1]], __package__=PACKAGE)
    return found


def run(code: "CodeType", name: str = "") -> "ModuleType":
    """Runs handler.py as a module. Both `import dice` and `from . import dice` find its other files."""
    parent = package()
    if like_openfaas and "__init__.py" in entries and not hasattr(parent, "__file__"):
        from _bramble.layout import initialise

        initialise(parent)
    module = type(sys)(name or (PACKAGE + ".handler" if like_openfaas else "handler"))
    module.__package__, module.__file__ = PACKAGE, FILE
    sys.modules[module.__name__] = sys.modules["handler"] = sys.modules[PACKAGE + ".handler"] = module
    exec(code, vars(module))
    return module


def main() -> None:
    from _bramble import threads

    sys.argv = [FILE]
    try:
        code = compile_file()
    except Exception:
        threads.serve(None)  # Each call reports the error.
        return
    if like_openfaas or entries != ["handler.py"] or any(map(read().__contains__, (b"function/", b'function"', b"function'"))):
        from _bramble.layout import arrange

        arrange()
    defined = any(getattr(constant, "co_name", "") == "handle" for constant in code.co_consts)
    if template == "python3" or not defined:
        from _bramble.outline import style

        chosen = style(defined)
        if chosen != "handler":
            from _bramble import processes

            # This returns only for an item, or if the code turns out to have a handler after all.
            processes.serve(code, is_classic=chosen == "classic")
    threads.serve(code)
