"""Chooses the explanation for an exception.

The choice depends on the exception's type and fields and on the failing instruction, never on the wording of its message, which
changes between versions of Python and can contain the user's data. Exceptions without fields are recognised in `probes`.
"""

import difflib
import dis
import errno
import os
import sys

from _bramble import Mistake, buses, folder, in_console, kit_folders, names
from _bramble.failure import is_own

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable
    from types import TracebackType
    from typing import Any

# Names that beginners use without importing them.
ORIGINS = {
    "bramble": "kv",
    "random": "randint randrange choice shuffle uniform",
    "math": "sqrt pi sin cos floor ceil",
    "time": "sleep",
    "turtle": "Turtle Screen forward backward penup pendown pencolor",
    "gpiozero": "LED PWMLED Button Buzzer",
    "PIL": "Image ImageDraw",
}
ALIASES = {"np": "numpy as np", "pd": "pandas as pd", "plt": "matplotlib.pyplot as plt", "GPIO": "RPi.GPIO as GPIO"}
KEYWORDS = {"true": "True", "false": "False", "TRUE": "True", "FALSE": "False", "none": "None", "null": "None", "nil": "None"}
# Modules whose package on PyPI has another name, or whose name looks like a typing error.
PACKAGES = {
    **{"PIL": "pillow", "cv2": "opencv-python-headless", "yaml": "PyYAML", "bs4": "beautifulsoup4", "sklearn": "scikit-learn"},
    **{"skimage": "scikit-image", "dateutil": "python-dateutil", "dotenv": "python-dotenv", "jwt": "PyJWT", "serial": "pyserial"},
    **{"Crypto": "pycryptodome", "paho": "paho-mqtt", "psycopg2": "psycopg2-binary", "docx": "python-docx", "usb": "pyusb"},
    **{"OpenSSL": "pyOpenSSL", "attr": "attrs", "git": "GitPython", "github": "PyGithub", "dns": "dnspython"},
    **{"slugify": "python-slugify", "telegram": "python-telegram-bot", "barcode": "python-barcode", "fitz": "PyMuPDF"},
    **{name: name for name in ("ujson", "orjson", "hjson", "json5", "grequests", "sympy", "numba")},
}
# The kit's modules, with their Debian packages.
KIT = {name: "python3-" + name for name in ("requests", "numpy", "pygal", "gpiozero", "smbus2", "spidev", "serial")}
KIT.update(PIL="python3-pil", gpiod="python3-libgpiod", paho="python3-paho-mqtt")
COMMON = "random math time datetime json turtle requests numpy pygal gpiozero smbus spidev bramble string statistics".split()
# The libraries that need a screen, special hardware or their own cluster, with the keys of their explanations.
UNSUPPORTED = {
    **dict.fromkeys(("tkinter", "_tkinter", "Tkinter", "customtkinter", "guizero", "easygui"), "no-windows"),
    **dict.fromkeys(("pygame", "pgzero", "pgzrun"), "no-pygame"),
    **dict.fromkeys(("p5", "py5"), "no-p5"),
    **dict.fromkeys(("sense_hat", "sense_emu"), "no-sense-hat"),
    **dict.fromkeys(("mpi4py", "dispy", "pycos"), "use-map"),
}
# Methods of other languages, and what Python uses instead.
FOREIGN = {"length": "len(…)", "size": "len(…)", "push": ".append(…)", "toUpperCase": ".upper()", "toLowerCase": ".lower()"}
UNKNOWN = object()


def closest(name: str, known: "Iterable[str]", cutoff: float = 0.7) -> "str | None":
    by_case = {other.lower(): other for other in sorted(map(str, known)) if other != name and (other[:1] != "_" or name[:1] == "_")}
    return next((by_case[found] for found in difflib.get_close_matches(name.lower(), by_case, 1, cutoff)), None)


class Site:
    """The innermost place in the function's own code that an exception has passed through."""

    def __init__(self, traces: "list[TracebackType]") -> None:
        self.trace = [trace for trace in traces if is_own(trace.tb_frame)][-1]
        self.frame = self.trace.tb_frame
        # The frames of libraries below it.
        self.below = [trace.tb_frame for trace in traces[traces.index(self.trace) + 1 :]]
        steps = list(dis.get_instructions(self.frame.f_code))
        done = [step for step in steps if step.offset <= self.trace.tb_lasti]
        self.step, self.earlier, self.later = done[-1], done[:-1], steps[len(done) :]
        self.is_raise = self.step.opname == "RAISE_VARARGS"
        self.is_subscript = self.step.opname.endswith("_SUBSCR") or (self.step.opname, self.step.argrepr) == ("BINARY_OP", "[]")

    def value(self, name: str) -> "Any":
        scopes = self.frame.f_locals, self.frame.f_globals, self.frame.f_builtins
        return next((scope[name] for scope in scopes if name in scope), UNKNOWN)

    def is_within(self, module: str, *functions: str) -> bool:
        return any(frame.f_globals.get("__name__") == module and frame.f_code.co_name in functions for frame in self.below)


def explain(error: BaseException, traces: "list[TracebackType]", handle: object) -> "tuple[Mistake | None, int | None]":
    """Returns the explanation, if one applies, and the line, if it differs from the one that Python reports."""
    if isinstance(error, SyntaxError):
        if not str(error.filename).startswith(folder):
            return None, None
        from _bramble.syntax import explain_syntax

        return explain_syntax(error)
    if isinstance(error, MemoryError):
        return Mistake("memory"), None
    if not traces:
        from _bramble.probes import explain_handler

        return (explain_handler(handle) if isinstance(error, TypeError) else None), None
    if isinstance(error, SystemExit):
        return Mistake("exit-in-handler"), None
    site = Site(traces)
    if site.is_raise:
        return None, None
    if unsupported := explain_unsupported(error, site):
        return unsupported, None
    if isinstance(error, RecursionError):
        return (Mistake("recursion") if sum(is_own(trace.tb_frame) for trace in traces) > 100 else None), None
    if isinstance(error, ImportError):
        return explain_import(error, site), None
    if isinstance(error, OSError):
        return explain_system(error, site), None
    return explain_other(error, site), None


def explain_unsupported(error: BaseException, site: Site) -> "Mistake | None":
    """Recognises these libraries whether they are missing, or were added as packages and then fail."""
    modules = [*(frame.f_globals.get("__name__") for frame in site.below), type(error).__module__]
    if isinstance(error, ModuleNotFoundError):
        modules.append(error.name)
    elif isinstance(error, ImportError) and "/mpi4py/" in str(error.path):
        modules.append("mpi4py")
    for module in modules:
        top = str(module).partition(".")[0]
        if top in UNSUPPORTED:
            return Mistake(UNSUPPORTED[top], module=top.lstrip("_"))
    return None


def explain_other(error: "Any", site: Site) -> "Mistake | None":
    kind = f"{type(error).__module__}.{type(error).__name__}"
    if isinstance(error, KeyError) and error.args:
        return explain_key(error.args[0], site)
    if isinstance(error, EOFError):
        if site.below and site.is_within("_bramble.script", "ask"):
            return Mistake("no-more-input" if sys.modules["_bramble.script"].has_input else "no-input")
        key = "input-ended" if in_console else "input-in-handler"
        return Mistake(key) if not site.below and "input" in site.frame.f_code.co_names else None
    if kind == "json.decoder.JSONDecodeError":
        return Mistake("invalid-json", line=error.lineno, column=error.colno) if error.doc.strip() else Mistake("empty-json")
    if isinstance(error, UnicodeDecodeError) and error.encoding == "utf-8":
        return Mistake("not-text")
    if isinstance(error, AttributeError) and site.step.opname in ("LOAD_ATTR", "LOAD_METHOD"):
        is_event = site.below and all(frame.f_globals["__name__"] == "_bramble.request" for frame in site.below)
        return explain_attribute(error, site) if is_event or not site.below or site.below[-1].f_code.co_name == "__getattr__" else None
    if site.below:
        if isinstance(error, ValueError) and site.is_within("urllib.request", "_parse"):
            return Mistake("incomplete-address", address=site.below[-1].f_locals["self"].full_url)
        if isinstance(error, TypeError) and site.below[-1].f_code.co_name == "do_request_":
            return Mistake("data-not-bytes")
        libraries = {str(frame.f_globals.get("__name__")).partition(".")[0] for frame in site.below}
        if isinstance(error, TypeError) and libraries <= {"turtle", "random"}:
            from _bramble.probes import explain_argument

            return explain_argument(error, site)
        return None
    if isinstance(error, NameError):
        return explain_name(error, site)
    if isinstance(error, ZeroDivisionError):
        return Mistake("zero-division")
    if isinstance(error, IndexError) and site.is_subscript:
        return Mistake("index")
    if isinstance(error, ValueError) and site.step.opname == "UNPACK_SEQUENCE" and type(error) is ValueError:
        from _bramble.probes import explain_unpacking

        return explain_unpacking(error, site)
    from _bramble.probes import recognise

    return recognise(error, site)


def is_importable(name: str) -> bool:
    import importlib.machinery

    return name in names or name in sys.builtin_module_names or importlib.machinery.PathFinder.find_spec(name) is not None


def explain_name(error: NameError, site: Site) -> "Mistake | None":
    found = site.step.argval
    if not site.step.opname.startswith(("LOAD_", "DELETE_")) or not isinstance(found, str):
        return None
    name, following = found, [step.opname for step in site.later[:1]]
    if isinstance(error, UnboundLocalError):
        return Mistake("needs-global" if name in site.frame.f_globals else "no-value-yet", name=name)
    if name in ("exit", "quit"):
        return Mistake("exit-in-handler")
    if name in KEYWORDS or name == "raw_input":
        return Mistake("name-in-python", name=name, instead=KEYWORDS.get(name, "input"))
    steps = [*site.earlier, *site.later]
    if name in site.frame.f_code.co_freevars or any(step.opname == "STORE_NAME" and step.argval == name for step in steps):
        return Mistake("no-value-yet", name=name)
    for value in site.frame.f_globals.values():
        code = value.__code__ if type(value) is type(explain) else None
        if code and code.co_filename.startswith(folder) and name in code.co_varnames and name not in ("event", "context", "req"):
            return Mistake("name-in-function", name=name, function=code.co_name)
    if name in ("event", "context", "req") and site.frame.f_globals["__name__"] == "__main__":
        return Mistake("event-in-script", name=name)
    has_dot = following in (["LOAD_ATTR"], ["LOAD_METHOD"])
    for module, members in ORIGINS.items():
        if name in members.split():
            return Mistake("missing-import", name=name, statement=f"from {module} import {name}")
    if has_dot and (name in ALIASES or name in COMMON or is_importable(name)):
        return Mistake("missing-import", name=name, statement=f"import {ALIASES.get(name, name)}")
    if similar := closest(name, {*site.frame.f_locals, *site.frame.f_globals}) or closest(name, site.frame.f_builtins, 0.8):
        return Mistake("name-similar", name=name, similar=similar)
    from _bramble.probes import called_names

    return Mistake("name-undefined" if has_dot or name in called_names(site) else "name-error", name=name)


def explain_import(error: ImportError, site: Site) -> "Mistake | None":
    module = error.name or ""
    top = module.partition(".")[0]
    if site.step.opname == "IMPORT_FROM" and not site.below and module in sys.modules:
        name, source = site.step.argval, sys.modules[module]
        if getattr(getattr(source, "__spec__", None), "_initializing", False) or source.__name__ in ("handler", "__main__"):
            return Mistake("circular-import", name=name, module=module)
        similar = closest(name, dir(source))
        if similar:
            return Mistake("import-similar", name=name, module=module, similar=similar)
        return Mistake("import-missing", name=name, module=module)
    if not isinstance(error, ModuleNotFoundError) or not module:
        return None
    if top in ("function", "_function"):
        return Mistake("own-module-missing", file=module.partition(".")[2].replace(".", "/") + ".py")
    if top.lower() in ("rpi", "gpio") and not site.below:
        return Mistake("module-similar", module=module, similar="RPi.GPIO")
    if top != module:
        return None
    if top in KIT and kit_folders:
        return Mistake("kit-missing", module=top, debian=KIT[top], package=PACKAGES.get(top, top))
    own = [name[:-3] for name in os.listdir(folder) if name.endswith(".py") and name != "handler.py"]
    if top not in PACKAGES and top not in COMMON and not site.below and (similar := closest(top, COMMON + own, 0.82)):
        return Mistake("module-similar", module=top, similar=similar)
    if top in getattr(sys, "stdlib_module_names", ()):
        return None
    return Mistake("unknown-module", module=top, package=PACKAGES.get(top, top.replace("_", "-")))


def explain_attribute(error: AttributeError, site: Site) -> "Mistake | None":
    name = site.step.argval
    try:
        getattr(None, name)
    except AttributeError as of_none:
        if of_none.args == error.args:
            return Mistake("attribute-of-none", name=name)
    # Python 3.9 does not record the object, but the previous instruction often names it.
    owner, before = getattr(error, "obj", None), site.earlier[-1]
    if owner is None and before.opname in ("LOAD_NAME", "LOAD_GLOBAL", "LOAD_FAST", "LOAD_DEREF", "LOAD_CONST"):
        owner = before.argval if before.opname == "LOAD_CONST" else site.value(before.argval)
    if owner is None or owner is UNKNOWN or getattr(error, "name", name) != name or hasattr(type(owner), name):
        return None
    if isinstance(owner, str) and name in ("body", "query", "headers", "method", "path", "form"):
        return Mistake("body-is-text", name=name)
    kind = owner.__name__ if isinstance(owner, (type, type(sys))) else type(owner).__name__
    if isinstance(owner, (list, str)) and name in FOREIGN:
        return Mistake("attribute-similar", owner=kind, name=name, similar=FOREIGN[name])
    if isinstance(owner, dict) and name in owner:
        return Mistake("attribute-similar", owner=kind, name=name, similar=f"[{name!r}]")
    if isinstance(owner, type(sys)) and hasattr(inner := vars(owner).get(kind), name) and isinstance(inner, type):
        return Mistake("attribute-similar", owner=kind, name=name, similar=f"{kind}.{kind}.{name}")
    if similar := closest(name, dir(owner), 0.75):
        return Mistake("attribute-similar", owner=kind, name=name, similar=similar)
    return Mistake("attribute-missing", owner=kind, name=name)


def explain_key(key: object, site: Site) -> "Mistake | None":
    if not site.is_subscript:
        return None
    modules = {frame.f_globals.get("__name__") for frame in site.below}
    if modules == {"os"}:
        return Mistake("missing-variable", name=key)
    if site.is_within("_bramble.request", "__missing__"):
        return Mistake("missing-field", key=repr(key))
    return Mistake("missing-key", key=repr(key)) if modules <= {"_bramble.request"} else None


def explain_system(error: "Any", site: Site) -> "Mistake | None":
    kind = f"{type(error).__module__}.{type(error).__name__}"
    if kind == "urllib.error.HTTPError":
        # Other addresses may contain secrets.
        name = str(error.filename).partition("/function/")[2].partition("?")[0].partition("/")[0]
        return Mistake("function-not-found", name=name) if name and error.code == 404 else None
    if kind == "requests.exceptions.MissingSchema":
        return Mistake("incomplete-address", address=site.below[-1].f_locals["url"])
    # Libraries wrap the error of the connection in their own.
    cause, seen = error, 0
    while cause and seen < 10:
        if type(cause).__name__ == "gaierror":
            return Mistake("unknown-host")
        if isinstance(cause, ConnectionRefusedError):
            return Mistake("connection-refused")
        is_wrapper = type(cause).__module__.startswith(("urllib", "requests"))
        cause, seen = is_wrapper and (cause.__cause__ or cause.__context__), seen + 1
    if error.errno == errno.ENOSPC:
        return Mistake("no-space")
    is_i2c = site.below and site.below[-1].f_globals.get("__name__") == "smbus2.smbus2"
    if is_i2c and error.errno in (errno.EREMOTEIO, errno.ENXIO, errno.EIO, errno.ETIMEDOUT):
        address = site.below[-1].f_locals.get("i2c_addr")
        return Mistake("i2c-no-answer", address=f"{address:#04x}") if isinstance(address, int) else None
    if not isinstance(error.filename, (str, bytes, os.PathLike)):
        return None
    file = os.fsdecode(error.filename)
    if error.errno == errno.ENOENT:
        if site.is_within("subprocess", "_execute_child") and file != str(site.below[-1].f_locals.get("cwd")):
            return Mistake("missing-program", name=file)
        if file.startswith(("/var/openfaas/secrets/", "/run/secrets/")):
            name, mount = os.path.basename(file), os.environ.get("secret_mount_path")
            if mount and os.path.exists(os.path.join(mount, name)):
                return Mistake("moved-secret", name=name)
            return Mistake("missing-secret", name=name)
        if file.startswith((buses.I2C, buses.SPI)):
            return buses.NoBus(file)
        if in_console and file.startswith(("/home/", "~/")) and not file.startswith(folder):
            return Mistake("missing-home", file=file, name=os.path.basename(file))
        return Mistake("missing-file", file=file)
    if file.startswith(("/dev/", "/sys/", "/proc/")):
        return None
    # If the file can be read, or its folder has no such file, then the code was trying to write.
    was_writing = os.access(file, os.R_OK) or (os.access(os.path.dirname(file) or ".", os.X_OK) and not os.path.exists(file))
    if error.errno == errno.EROFS or (error.errno == errno.EACCES and was_writing and not site.is_within("subprocess", "_execute_child")):
        if in_console and os.path.dirname(file):
            return Mistake("not-writable-in-console", file=file, name=os.path.basename(file.rstrip("/")))
        return Mistake("not-writable", file=file)
    return None
