"""Runs a check's assertions with the program's variables, and explains the first one that fails."""

import json
import sys

from _bramble import Mistake, check
from _bramble.check import clock, dialogue, typography
from _bramble.check.rewrite import names, rewritten, shown
from _bramble.failure import is_own, original

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any, NoReturn

FILE = clock.ASSERTIONS_FILE
# The controller's limit for texts whose difference it highlights.
MAX_COMPARED = 4000


class FailedAssertionError(AssertionError):
    """An assertion is false. Its argument is the explanation."""

    event: "dict[str, object] | None" = None


class Response:
    """What a handler has returned."""

    def __init__(self, head: str, body: bytes) -> None:
        status, *lines = head.split("\n")
        self.status, self.body, self.text = int(status), body, body.decode(errors="replace")
        self.headers = {name.lower(): value for name, _, value in (line.partition(": ") for line in lines)}

    def json(self) -> "Any":
        return json.loads(self.body)


def request(path: str = "/", body: object = None, method: "str | None" = None) -> Response:
    """Calls the program's handler, as a request to `path` would."""
    from _bramble.handler import invoke

    kind, data = __import__("bramble").encoded(body)
    head = [method or ("POST" if kind else "GET"), path.encode().decode("latin-1"), "host: localhost"]
    head += [f"content-type: {kind}"] if kind else []
    handle = vars(sys.modules["handler"]).get("handle")
    if not callable(handle):
        check.abort(Mistake("no-handler"))
    try:
        return Response(*invoke(handle, "\n".join(head), data))
    except BaseException as error:
        check.crash(error, handle)


def pins() -> "Any":
    return __import__("_bramble.check.pins", fromlist=["pin"])


def mismatch(key: str, code: str, expected: object, actual: object) -> FailedAssertionError:
    error = FailedAssertionError(Mistake(key, code=code, expected=shown(repr(expected)), actual=shown(repr(actual))))
    if isinstance(expected, str) and isinstance(actual, str) and max(len(expected), len(actual)) <= MAX_COMPARED:
        subject = None if code == "output" else code
        error.event = {"type": "compared", "subject": subject, "expected": expected, "actual": actual, "is_part": key == "check-contains"}
    return error


def expect_equal(code: str, is_lenient: bool, actual: object, expected: object, is_call: bool) -> None:
    if actual == expected or (is_lenient and typography.is_equal(actual, expected)):
        return
    if actual is None and is_call:
        raise FailedAssertionError(Mistake("check-no-result", code=code, expected=shown(repr(expected))))
    raise mismatch("check-equal", code, expected, actual)


def expect_within(code: str, is_lenient: bool, expected: object, actual: "Any") -> None:
    if not (typography.is_within(expected, actual) if is_lenient else expected in actual):
        raise mismatch("check-contains", code, expected, actual)


def reject(code: str, message: object = "") -> None:
    raise FailedAssertionError(" ".join(str(message).split()) or Mistake("check-false", code=code))


class Variables(dict[str, "Any"]):
    """The names that assertions can use. Helpers and built-in functions hide the program's variables."""

    with_prompts = False

    def __missing__(self, name: str) -> "Any":
        if name == "output":
            return typography.composed(dialogue.text(self.with_prompts))
        return vars(self["program"])[name]


HELPERS = {
    "request": request,
    "pin": lambda number: pins().pin(number),
    "press": lambda number: pins().set_button(number, True),
    "release": lambda number: pins().set_button(number, False),
    "wait": clock.advance,
    "__equal__": expect_equal,
    "__within__": expect_within,
    "__reject__": reject,
    "__plain__": typography.plain,
    "__is_within__": typography.is_within,
    "__lenient__": typography.lenient,
    "__name__": "__main__",
}


def explain(error: BaseException, source: str) -> "NoReturn":
    """Ends the check with the reason for an exception."""
    check.live_builtins.update(check.original_builtins)
    if isinstance(error, FailedAssertionError):
        if error.event:
            check.send(error.event)
        check.abort(error.args[0])
    if isinstance(error, SystemExit):
        check.abort(Mistake("check-exit"))
    trace, line = error.__traceback__, getattr(error, "lineno", None) if isinstance(error, SyntaxError) else None
    while trace:
        if is_own(trace.tb_frame):
            check.crash(error)
        if trace.tb_frame.f_code.co_filename == FILE:
            line = trace.tb_lineno
        trace = trace.tb_next
    if isinstance(error, NameError) and dialogue.end is not None:
        check.abort(Mistake("check-no-input"))
    if isinstance(error, NameError) and "'" in str(error):
        check.abort(Mistake("check-undefined", name=str(error).split("'")[1]))
    code = "".join(source.split("\n")[(line or 1) - 1 :][:1])
    check.abort(Mistake("check-error", code=shown(code), reason=original(error)))


def only_reads_output(used: set[str]) -> bool:
    """Returns whether assertions with these names leave the program as it is, so that they can be repeated."""
    values = (value for name, value in vars(sys.modules["handler"]).items() if name in used)
    is_passive = not used & {"program", "request", "press", "release", "wait", "open", "input", "sys"}
    return "output" in used and is_passive and all(isinstance(value, (str, int, float, list, type(sys))) for value in values)


def prepared(source: str) -> "Callable[[], None]":
    """Compiles the assertions before the program can interfere. The result runs them, and returns only if all are true."""
    try:
        tree = rewritten(source, FILE)
        code = compile(tree, FILE, "exec")
    except (SyntaxError, ValueError) as error:
        explain(error, source)

    def attempt(with_prompts: bool) -> "BaseException | None":
        variables = Variables(check.original_builtins, **HELPERS, program=sys.modules["handler"])
        variables.with_prompts = with_prompts
        # A tracing function could jump over an assertion.
        sys.settrace(None)
        try:
            exec(code, variables)
        except BaseException as error:
            return error
        return None

    def test() -> None:
        if (error := attempt(with_prompts=False)) is None:
            return
        # An unfinished line before `input` may have been a result after all.
        if not (dialogue.prompts and only_reads_output(names(tree))) or attempt(with_prompts=True) is not None:
            explain(error, source)

    return test
