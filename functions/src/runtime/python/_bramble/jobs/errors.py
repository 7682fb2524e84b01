"""Describes an item's exception on the worker, and rebuilds it in the caller."""

import builtins
import functools
import sys

from _bramble import Mistake, folder
from _bramble.failure import is_own, is_relay, original
from _bramble.jobs import task, values
from _bramble.texts import TEXTS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from types import TracebackType
    from typing import Any

    from _bramble.jobs.shared import Shared

# This module has no type annotations.
bramble: "Any" = __import__("bramble")

# These exceptions cannot be created from their name alone, or have a meaning for the interpreter. Their base classes are used instead.
SPECIAL = ("Unicode", "Stop", "Base", "Exception", "Runtime", "System", "Memory", "Syntax", "Keyboard", "Generator", "object")
# A larger exception loses its attributes, so that the chunk's results still fit in the response.
MAX_BYTES = 64 << 10


def describe(error: BaseException, function: "Any", arguments: "Any", shared: "Shared", explains: bool) -> dict[str, object]:
    code = getattr(function, "__code__", None)
    file, line = (code.co_filename, code.co_firstlineno) if code else ("", 0)
    trace, traces = error.__traceback__, list["TracebackType"]()
    while trace:
        if is_own(trace.tb_frame):
            file, line = trace.tb_frame.f_code.co_filename, trace.tb_lineno
        if (traces or is_own(trace.tb_frame)) and not is_relay(trace.tb_frame):
            traces.append(trace)
        trace = trace.tb_next
    try:
        item = ", ".join(map(repr, arguments))[:60]
    except Exception:
        item = "…"
    return {
        "kinds": [kind.__name__ for kind in task.built_in_bases(type(error))],
        "reason": original(error)[:1000],
        "item": item,
        "place": [file.removeprefix(folder), line] if file.startswith(folder) else None,
        "exception": packed(error, shared),
        "explanation": explanation(error, traces) if explains else None,
    }


def packed(error: BaseException, shared: "Shared") -> object:
    """Returns as much of an exception as can be copied."""
    if not isinstance(error, Exception) or isinstance(error, (StopIteration, StopAsyncIteration, MemoryError, Mistake)):
        return None
    kind, arguments, attributes = task.exception_parts(error)
    kind = vars(kind).get("_original", kind)
    attributes = {name: value for name, value in attributes.items() if name != "_explanation"}
    simple = {name: value for name, value in attributes.items() if values.is_json_scalar(value)}
    text = original(error).removeprefix(kind.__name__ + ": ")[:1000]
    parts: object
    for parts in (kind, arguments, attributes), (kind, arguments, simple), (kind, (text,), {}):
        try:
            if len(str(sent := values.pickled(parts, shared)[0])) <= MAX_BYTES:
                return sent
        except TypeError:
            pass
    return None


def explanation(error: BaseException, traces: "list[TracebackType]") -> "tuple[str, dict[str, str]] | None":
    if (known := getattr(error, "i18n", None)) and known[0].startswith("python."):
        return known[0].removeprefix("python."), known[1]
    found = error if isinstance(error, Mistake) else Mistake("map-exit") if isinstance(error, SystemExit) else None
    if traces and not found and not isinstance(error, EOFError):
        try:
            from _bramble.explain import explain

            found = explain(error, traces, None)[0]
        except Exception:
            return None
    return (found.key, {name: str(value)[:200] for name, value in found.values.items()}) if found else None


@functools.lru_cache(64)
def error_class(kind: type, keeps_text: bool) -> "Any":
    """Returns a subclass of both `kind` and `bramble.Error`."""
    if kind is bramble.Error or (issubclass(bramble.Error, kind) and not keeps_text):
        return bramble.Error
    members = {"__module__": kind.__module__, "_original": kind} | ({} if keeps_text else {"__str__": lambda self: self.message})
    return type(kind.__name__, (bramble.Error,) if issubclass(bramble.Error, kind) else (kind, bramble.Error), members)


def rebuild(failure: "dict[str, Any]", index: int, shared: "Shared") -> Exception:
    """Returns the exception to raise. Its own text and attributes take precedence over those of `bramble.Error`."""
    place, details = failure.get("place"), {"index": index, "item": failure.get("item"), "reason": failure["reason"]}
    message = TEXTS["map-item-failed-at"].format(file=place[0], line=place[1], **details) if place else ""
    message = message or TEXTS["map-item-failed"].format_map(details)
    added = {"message": message, "index": index, "status": failure.get("status", 500), "function": None}
    try:
        kind, arguments, attributes = values.unpickled(failure["exception"], shared)[0]
        error = task.new_exception(error_class(kind, keeps_text=True), arguments)
        task.fill(error, attributes)
    except Exception:
        kind = next((getattr(builtins, name) for name in failure.get("kinds", ()) if not name.startswith(SPECIAL)), bramble.Error)
        error = task.new_exception(error_class(kind, keeps_text=False), ())
        error.args = (message,)
    else:
        added = {name: value for name, value in added.items() if not hasattr(error, name)}
        added["__notes__"] = [*getattr(error, "__notes__", ()), message]
    vars(error).update(added, _explanation=(place, summary(failure, index)))
    return error


def summary(failure: "dict[str, Any]", index: int) -> Mistake:
    """Returns what to tell the user if the program does not catch the exception."""
    key, details = failure.get("explanation") or ("", dict[str, str]())
    if key in ("name-error", "name-undefined") and failure["place"][0] == "handler.py" and "handler" in sys.modules:
        from _bramble.explain import closest

        # The worker knows only the variables that the function spells correctly.
        name, known = details["name"], vars(sys.modules["handler"])
        if similar := closest(name, known):
            return Mistake("name-similar", name=name, similar=similar)
    if key in TEXTS:
        return Mistake(key, **details)
    if "item" in failure:
        return Mistake("map-item-raised", index=index, item=failure["item"], reason=failure["reason"])
    return Mistake("map-item-failed", index=index, reason=failure["reason"])
