"""Compiles handler.py without running it, and decides how to serve it."""

import posix
import sys

from _bramble import Mistake, folder, in_check, in_console, like_openfaas, template

TYPE_CHECKING = False
if TYPE_CHECKING:
    from types import CodeType, ModuleType

FILE = folder + "handler.py"
entries = posix.listdir(folder)
# As in OpenFaaS's templates, the code is a package called `function`, unless it has its own module of that name.
PACKAGE = "_function" if "function" in entries or "function.py" in entries else "function"
# Whether the file is a script that happens to call one of its own functions `handle`.
handle_is_subroutine = False


def read() -> bytes:
    with open(FILE, "rb") as file:
        return file.read()


def compile_file() -> "CodeType":
    if template != "bramble" and not like_openfaas:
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


def release_memory(error: BaseException) -> None:
    """Frees what the code holds, to make room for the explanation."""
    trace = error.__traceback__
    while trace := trace and trace.tb_next:
        trace.tb_frame.clear()
    if "handler" in sys.modules:
        vars(sys.modules["handler"]).clear()


def arrange_files() -> None:
    if like_openfaas or entries != ["handler.py"] or any(map(read().__contains__, (b"function/", b'function"', b"function'"))):
        from _bramble.layout import arrange

        arrange()


def may_be_program() -> bool:
    """Returns whether a file that has `handle` looks like a program for the console, which only a call may import."""
    source = read()
    if like_openfaas or source.count(b"handle") - source.count(b"handler") < 2:
        return False
    from _bramble.outline import uses_handle_itself

    return uses_handle_itself()


def main() -> None:
    global handle_is_subroutine
    sys.argv = [FILE]
    if in_check:
        from _bramble import check

        return check.run()
    if in_console:
        from _bramble import console

        return console.run()
    from _bramble import threads

    try:
        code = compile_file()
    except Exception:
        threads.serve(None)  # Each call reports the error.
        return
    arrange_files()
    defined = any(getattr(constant, "co_name", "") == "handle" for constant in code.co_consts)
    if defined and not like_openfaas and read().count(b"handle(") > 1:
        from _bramble.outline import is_subroutine

        handle_is_subroutine = is_subroutine()
    if template == "python3" or not defined or handle_is_subroutine:
        from _bramble.outline import style

        chosen = "script" if handle_is_subroutine else style(defined)
        if chosen != "handler":
            from _bramble import processes

            # This returns only for an item, or if the code turns out to have a handler after all.
            processes.serve(code, is_classic=chosen == "classic")
    threads.serve(code)
