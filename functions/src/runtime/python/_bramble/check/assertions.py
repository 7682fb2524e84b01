"""Runs a check's assertions with the program's variables, and explains the first one that fails."""

import ast
import json
import sys

from _bramble import Mistake, check
from _bramble.check import clock
from _bramble.failure import is_own, original

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any, NoReturn

FILE = clock.ASSERTIONS_FILE
MAX_SHOWN = 100


class FailedAssertionError(AssertionError):
    """An assertion is false. Its argument is the explanation."""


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


def shown(text: str) -> str:
    line = " ".join(part.strip() for part in text.splitlines())
    return line if len(line) <= MAX_SHOWN else line[: MAX_SHOWN - 1] + "…"


def expect_equal(code: str, is_call: bool, actual: object, expected: object) -> None:
    if actual == expected:
        return
    if actual is None and is_call:
        raise FailedAssertionError(Mistake("check-no-result", code=code, expected=shown(repr(expected))))
    raise FailedAssertionError(Mistake("check-equal", code=code, expected=shown(repr(expected)), actual=shown(repr(actual))))


def expect_within(code: str, expected: object, actual: "Any") -> None:
    if expected not in actual:
        raise FailedAssertionError(Mistake("check-contains", code=code, expected=shown(repr(expected)), actual=shown(repr(actual))))


def reject(code: str, message: object = "") -> None:
    raise FailedAssertionError(" ".join(str(message).split()) or Mistake("check-false", code=code))


class Rewriter(ast.NodeTransformer):
    """Replaces each `assert` with a call that knows its source code and its values."""

    def __init__(self, source: str) -> None:
        self.source = source

    def code(self, node: ast.expr) -> ast.expr:
        return ast.Constant(shown(ast.get_source_segment(self.source, node) or ""))

    def visit_Assert(self, node: ast.Assert) -> ast.stmt:
        def call(name: str, *arguments: ast.expr) -> ast.stmt:
            return ast.Expr(ast.Call(ast.Name(name, ast.Load()), list(arguments), []))

        test = node.test
        result: ast.stmt = ast.If(test, [ast.Pass()], [call("__reject", self.code(test), *filter(None, [node.msg]))])
        if isinstance(test, ast.Compare) and len(test.ops) == 1 and not node.msg:
            left, right = test.left, test.comparators[0]
            if isinstance(test.ops[0], ast.Eq):
                actual, expected = (right, left) if isinstance(left, ast.Constant) else (left, right)
                result = call("__equal", self.code(actual), ast.Constant(isinstance(actual, ast.Call)), actual, expected)
            elif isinstance(test.ops[0], ast.In) and not isinstance(right, (ast.Constant, ast.List, ast.Set, ast.Tuple)):
                result = call("__within", self.code(right), left, right)
        return ast.fix_missing_locations(ast.copy_location(result, node))


class Variables(dict[str, "Any"]):
    """The names that assertions can use. Helpers and built-in functions hide the program's variables."""

    def __missing__(self, name: str) -> "Any":
        if name == "output":
            return "\n".join(line.rstrip() for line in check.printed.decode(errors="replace").rstrip().split("\n"))
        return vars(self["program"])[name]


HELPERS = {
    "request": request,
    "pin": lambda number: pins().pin(number),
    "press": lambda number: pins().set_button(number, True),
    "release": lambda number: pins().set_button(number, False),
    "wait": clock.advance,
    "__equal": expect_equal,
    "__within": expect_within,
    "__reject": reject,
}


def explain(error: BaseException, source: str) -> "NoReturn":
    """Ends the check with the reason for an exception."""
    check.live_builtins.update(check.original_builtins)
    if isinstance(error, FailedAssertionError):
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
    if isinstance(error, NameError) and "'" in str(error):
        check.abort(Mistake("check-undefined", name=str(error).split("'")[1]))
    code = "".join(source.split("\n")[(line or 1) - 1 :][:1])
    check.abort(Mistake("check-error", code=shown(code), reason=original(error)))


def prepared(source: str) -> "Callable[[], None]":
    """Compiles the assertions before the program can interfere. The result runs them, and returns only if all are true."""
    try:
        code = compile(Rewriter(source).visit(ast.parse(source, FILE)), FILE, "exec")
    except (SyntaxError, ValueError) as error:
        explain(error, source)

    def test() -> None:
        variables = Variables(check.original_builtins, **HELPERS, program=sys.modules["handler"])
        # A tracing function could jump over an assertion.
        sys.settrace(None)
        try:
            exec(code, variables)
        except BaseException as error:
            explain(error, source)

    return test
