"""Carries the interpreter's settings from the caller to its workers, as JSON."""

import os
import sys
import time

from _bramble import calls, folder, initial_environment
from _bramble.jobs.task import FOLDER

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

# These variables describe the worker's own process or call.
NOT_SENT = (b"BRAMBLE_", b"MPLCONFIGDIR", b"Http_X_Bramble_", b"Http_Trace")
USUAL_RECURSION = 1000
DECIMAL_FIELDS = ("prec", "rounding", "Emin", "Emax", "capitals", "clamp")
# The previous values of the variables that this worker has changed.
replaced: "dict[str, str | None]" = {}


def capture(with_request: bool) -> "dict[str, Any]":
    """Returns the settings. Those of a library are included only if it has been imported."""
    now = {**calls.current.get().variables(), **os.environb}
    skipped = NOT_SENT if with_request else (*NOT_SENT, b"Http_")
    changed = sorted({name for name, _ in now.items() ^ initial_environment.items() if not name.startswith(skipped)})
    paths = [str(path) + "/" for path in sys.path if path != folder[:-1]]
    found: dict[str, Any] = {
        "environment": {os.fsdecode(name): os.fsdecode(now[name]) if name in now else None for name in changed},
        "arguments": list(map(str, sys.argv)),
        "paths": [path.replace(folder, FOLDER, 1) for path in paths if path.startswith(folder) or path[0] != "/"],
    }
    capture_files(found)
    if sys.getrecursionlimit() != USUAL_RECURSION:
        found["recursion"] = sys.getrecursionlimit()
    try:
        # The runtime's own working folders all stand for the source folder.
        start = getattr(sys.modules.get("_bramble.writes"), "start", folder)
        if (here := (os.getcwd() + "/").replace(start, folder, 1).replace(folder, FOLDER, 1)) != FOLDER and "/.bramble" not in here:
            found["folder"] = here
    except FileNotFoundError:
        pass  # The program has removed it.
    if hasattr(sys, "get_int_max_str_digits") and sys.get_int_max_str_digits() != sys.int_info.default_max_str_digits:
        found["digits"] = sys.get_int_max_str_digits()
    if decimal := sys.modules.get("decimal"):
        context = decimal.getcontext()
        traps = [signal.__name__ for signal, is_set in context.traps.items() if is_set]
        found["decimal"] = {name: getattr(context, name) for name in DECIMAL_FIELDS}, traps
    if locale := sys.modules.get("_locale"):
        found["locale"] = locale.setlocale(locale.LC_ALL)
    if hasattr(numpy := sys.modules.get("numpy", sys), "geterr"):
        found["numpy"] = numpy.geterr(), {name: value for name, value in numpy.get_printoptions().items() if isinstance(value, (int, str))}
    if mpmath := getattr(sys.modules.get("mpmath"), "mp", None):
        found["mpmath"] = mpmath.prec
    return found


def capture_files(settings: "dict[str, Any]") -> None:
    """Adds the current state of the caller's files to the settings."""
    from _bramble.jobs.files import snapshot

    settings["snapshot"] = snapshot()


def reason_to_decline() -> str:
    """Returns why this worker's files may have given a wrong result, or an empty string."""
    guard = sys.modules.get("_bramble.jobs.guard")
    return guard.reason_to_decline() if guard else ""


def apply(settings: "dict[str, Any]") -> None:
    if settings["snapshot"]:
        from _bramble.jobs.guard import expect

        expect(settings["snapshot"])
    sys.argv[:] = settings["arguments"]
    for name, value in (replaced | settings["environment"]).items():
        replaced.setdefault(name, os.environ.get(name))
        if value is None:
            os.environ.pop(name, None)
        else:
            os.environ[name] = value
    if "TZ" in replaced:
        time.tzset()
    if "recursion" in settings:
        sys.setrecursionlimit(settings["recursion"])
    if "folder" in settings:
        os.chdir(settings["folder"].replace(FOLDER, folder, 1))
    sys.path += [path for sent in settings["paths"] if (path := sent.replace(FOLDER, folder, 1)[:-1]) not in sys.path]
    if "digits" in settings and hasattr(sys, "set_int_max_str_digits"):
        sys.set_int_max_str_digits(settings["digits"])
    if "decimal" in settings:
        import decimal

        fields, traps = settings["decimal"]
        decimal.setcontext(decimal.Context(**fields, traps=[getattr(decimal, name) for name in traps]))
    if "locale" in settings:
        locale = __import__("_locale")
        locale.setlocale(locale.LC_ALL, settings["locale"])
    # It is slow to import, and the caller may only have needed it for a chart.
    if "numpy" in settings and (numpy := sys.modules.get("numpy")):
        numpy.seterr(**settings["numpy"][0])
        numpy.set_printoptions(**settings["numpy"][1])
    if "mpmath" in settings:
        __import__("mpmath").mp.prec = settings["mpmath"]
