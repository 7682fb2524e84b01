"""Calls a handler with the arguments that it expects."""

import sys

from _bramble import like_openfaas, setting, template
from _bramble.request import Context, Event
from _bramble.response import respond

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence
    from typing import Any

# The flag of a function's code for `*args`.
VARIABLE_ARGUMENTS = 4
# These templates pass only the body.
passes_body = template in ("python3-flask", "python3")


def invoke(handle: "Any", head: str, body: bytes) -> tuple[str, bytes]:
    """Returns the head and body of the response."""
    has_event = wants_event(handle)
    arguments = (Event(head, body), context()) if has_event else (plain_body(body),)
    # Flask sends every dictionary as JSON.
    unwraps = has_event or template != "python3-flask"
    if "flask" in sys.modules:
        from _bramble.flask_context import within_request

        return within_request(head, body, lambda: handle(*arguments), unwraps)
    return respond(handle(*arguments), unwraps)


def context() -> object:
    """OpenFaaS's templates pass a new object to each call. Otherwise, all calls share the class itself."""
    if not like_openfaas:
        return Context
    fresh = Context()
    fresh.hostname = Context.hostname
    return fresh


def plain_body(body: bytes) -> "str | bytes":
    return body if setting("RAW_BODY").lower() in ("true", "1") else body.decode(errors="replace")


def takes_event(parameters: "Sequence[str]", optional: bool) -> bool:
    """Returns whether these parameters mean `(event, context)` in a template that passes only the body."""
    return len(parameters) > 1 and (not optional or parameters[0] == "event" or parameters[1] in ("context", "ctx"))


def wants_event(handle: "Any") -> bool:
    """Returns whether the handler takes `(event, context)` instead of the body."""
    while hasattr(handle, "__wrapped__"):
        handle = handle.__wrapped__
    if type(handle) is type(invoke):
        code = handle.__code__
        names, is_open = list(code.co_varnames[: code.co_argcount]), bool(code.co_flags & VARIABLE_ARGUMENTS)
        required = len(names) - len(handle.__defaults__ or ())
    else:
        import inspect

        try:
            found = inspect.signature(handle).parameters.values()
        except (TypeError, ValueError):
            return not passes_body
        positional = [parameter for parameter in found if parameter.kind < parameter.VAR_POSITIONAL]
        names = [parameter.name for parameter in positional]
        is_open = any(parameter.kind == parameter.VAR_POSITIONAL for parameter in found)
        required = sum(parameter.default is parameter.empty for parameter in positional)
    return takes_event(names, optional=required < 2) if passes_body else is_open or len(names) > 1
