"""Recognises exceptions that have no fields, such as most `TypeError`s, by making each typical mistake and comparing the results.

If `"a" + 1` raises an exception with the same type and arguments, then the code has added a number to a string, whichever words this
version of Python uses for that.
"""

import ast
import inspect
import math
import operator
import sys

from _bramble import Mistake, in_console

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from typing import Any

    from _bramble.explain import Site

    Probe = tuple[Any, ...]

NUMBERS = (1, 1.5)
VALUES = ("a", b"a", *NUMBERS, True, [1], (1,), {1: 1}, {1})
ARITHMETIC = "add iadd sub isub mul imul truediv itruediv floordiv ifloordiv pow".split()
COMPARISONS = "lt le gt ge".split()


def fails_alike(error: BaseException, action: "Callable[..., object]", *arguments: object) -> bool:
    try:
        action(*arguments)
    except Exception as other:
        return type(other) is type(error) and other.args == error.args
    return False


def both_ways(mistake: Mistake, names: list[str], left: object, right: object) -> "Iterator[Probe]":
    for name in names:
        yield mistake, getattr(operator, name), left, right
        yield mistake, getattr(operator, name), right, left


def probes() -> "Iterator[Probe]":
    """Yields each mistake with a function and the arguments that cause it. Earlier ones take precedence."""
    action: Any
    value: object
    yield Mistake("repeat-not-whole"), operator.mul, "a", 1.5
    for number in NUMBERS:
        yield from both_ways(Mistake("text-and-number"), ["add", "iadd"], "a", number)
        yield from both_ways(Mistake("text-in-calculation"), ARITHMETIC, "a", number)
        yield from both_ways(Mistake("text-in-comparison"), COMPARISONS, "a", number)
        yield Mistake("number-in-loop"), iter, number
        yield Mistake("number-as-sequence"), len, number
        yield Mistake("number-as-sequence"), operator.getitem, number, 0
        yield Mistake("join-numbers"), "".join, [number]
        yield Mistake("join-numbers"), "".join, ["a", number]
    yield from both_ways(Mistake("text-and-bytes"), ["add", "iadd"], "a", b"a")
    yield from both_ways(Mistake("text-and-bytes"), ["contains"], "a", b"a")
    yield Mistake("text-and-bytes"), b"a".startswith, "a"
    yield from both_ways(Mistake("text-in-calculation"), ARITHMETIC, "a", "a")
    for action in range, round, abs, math.sqrt:
        yield Mistake("text-in-calculation"), action, "a"
    yield Mistake("needs-whole-number"), range, 1.5
    for value in VALUES[:-3]:
        yield from both_ways(Mistake("none-value"), ARITHMETIC + COMPARISONS, None, value)
    for action in iter, len, int, float, range, lambda none: none[0], lambda none: none(), lambda none: 1 in none:
        yield Mistake("none-value"), action, None
    for sequence in "a", [1], (1,):
        yield Mistake("text-as-index", type=type(sequence).__name__), operator.getitem, sequence, "a"
        yield Mistake("index-not-whole"), operator.getitem, sequence, 1.5
    for sequence in "a", (1,):
        yield Mistake("immutable", type=type(sequence).__name__), operator.setitem, sequence, 0, 0
    for value in "a", 1:
        yield from both_ways(Mistake("list-and-item", type=type(value).__name__), ["add"], [1], value)
    for value in VALUES:
        yield Mistake("not-callable", type=type(value).__name__), lambda other: other(), value
    for function in probes, len, Mistake("").__init__:  # type: ignore[misc]
        yield Mistake("function-not-called"), operator.getitem, function, 0
        yield Mistake("function-not-called"), iter, function
        yield Mistake("function-not-called"), int, function
        for value in "a", 1:
            yield from both_ways(Mistake("function-not-called"), ARITHMETIC + COMPARISONS, function, value)
    yield Mistake("empty-list"), [].pop
    for action in max, min:
        yield Mistake("empty-list"), action, []
    yield Mistake("not-in-list"), [].remove, 1
    if "sqlite3" in sys.modules:
        yield Mistake("database-in-console" if in_console else "database"), sys.modules["sqlite3"].connect, "/dev/null/database"


def recognise(error: BaseException, site: "Site") -> "Mistake | None":
    if type(error) is ValueError and (found := explain_number(error)):
        return found
    if type(error) is TypeError and (found := explain_call(error, site)):
        return found
    if type(error) is TypeError and is_remainder_of_text(error, site):
        return Mistake("text-in-calculation")
    found = first_match(error)
    if found and found.key == "number-in-loop" and site.step.opname != "GET_ITER":
        return Mistake("needs-list")
    return found


def first_match(error: BaseException) -> "Mistake | None":
    return next((mistake for mistake, action, *arguments in probes() if fails_alike(error, action, *arguments)), None)


def explain_argument(error: TypeError, site: "Site") -> "Mistake | None":
    """Explains a string, typically from `input()`, that was passed to the turtle or to `random` in place of a number."""
    found = first_match(error)
    keys = "text-and-number", "text-in-calculation", "text-in-comparison", "repeat-not-whole"
    has_text = any(isinstance(value, str) for frame in site.below for value in frame.f_locals.values())
    return Mistake("text-in-calculation") if found and found.key in keys and has_text else None


def is_remainder_of_text(error: BaseException, site: "Site") -> bool:
    """Returns whether the line has `text % number`, where the text is not a format."""
    if not fails_alike(error, operator.mod, "a", 1):
        return False
    values = [resolve(node.left, site) for node in nodes(site, ast.BinOp) if isinstance(node.op, ast.Mod)]
    return any(isinstance(value, str) and value.strip().lstrip("-").isdigit() for value in values)


def explain_number(error: ValueError) -> "Mistake | None":
    """Explains a failed `int()` or `float()`. The exception ends with the value, which must reproduce it."""
    try:
        value = ast.literal_eval(error.args[0].partition(": ")[2])
        text = value.decode(errors="replace") if isinstance(value, bytes) else value
        is_whole = fails_alike(error, int, value)
        if not is_whole and not fails_alike(error, float, value):
            return None
        if not text.strip():
            return Mistake("empty-number")
        if not is_whole and text.strip().replace(",", "", 1).lstrip("-").isdigit():
            return Mistake("decimal-comma", value=repr(text.strip()))
        return Mistake("not-whole-number" if is_whole else "not-number", value=repr(text.strip()))
    except (AttributeError, IndexError, SyntaxError, ValueError):
        return None


def explain_unpacking(error: ValueError, site: "Site") -> "Mistake | None":
    wanted = site.step.argval
    code = compile("_, " * wanted + "= values", "", "exec")
    # `a, b = map(int, …)` can also fail while converting.
    for count in range(wanted + 10):
        if any(fails_alike(error, exec, code, {"values": values}) for values in ([0] * count, iter(range(count)))):
            return Mistake("unpacking", count=wanted)
    return explain_number(error)


def nodes(site: "Site", kind: "type[ast.expr]") -> "list[Any]":
    """Returns the expressions of this kind in the failing line."""
    with open(site.frame.f_code.co_filename, "rb") as file:
        found = ast.walk(ast.parse(file.read()))
    return [node for node in found if isinstance(node, kind) and node.lineno <= site.trace.tb_lineno <= (node.end_lineno or 0)]


def called_names(site: "Site") -> set[str]:
    return {call.func.id for call in nodes(site, ast.Call) if isinstance(call.func, ast.Name)}


def resolve(node: ast.expr, site: "Site") -> "Any":
    """Returns the value of a name or a method without running any of the function's code."""
    if isinstance(node, ast.Name):
        return site.value(node.id)
    if not isinstance(node, ast.Attribute):
        return None
    is_new = isinstance(node.value, ast.Call)
    owner = resolve(node.value.func if isinstance(node.value, ast.Call) else node.value, site)
    found = inspect.getattr_static(owner, node.attr, None)
    is_method = inspect.isfunction(found) and isinstance(owner, type) == is_new and not inspect.ismodule(owner)
    return found.__get__(owner) if is_method and found else found


def is_map(call: ast.Call) -> bool:
    return ast.unparse(call.func).rpartition(".")[2] == "map"


def explain_call(error: TypeError, site: "Site") -> "Mistake | None":
    """Explains a call with the wrong arguments, or of a variable that hides a built-in function."""
    for call in nodes(site, ast.Call) if site.step.opname.startswith(("CALL", "PRECALL")) else []:
        callee, name = resolve(call.func, site), ast.unparse(call.func)
        if name in site.frame.f_builtins and not callable(callee) and fails_alike(error, callee):
            return Mistake("hidden-builtin", name=name)
        is_bare = type(callee) is type and all(getattr(callee, method) is getattr(object, method) for method in ("__new__", "__init__"))
        if is_bare and callee is not object and fails_alike(error, callee, None):
            return Mistake("missing-init", name=name)
        if isinstance(callee, type) and inspect.isfunction(initialiser := inspect.getattr_static(callee, "__init__")):
            callee = initialiser.__get__(callee)
        keywords = {keyword.arg: None for keyword in call.keywords if keyword.arg}
        is_plain = len(keywords) == len(call.keywords) and not any(isinstance(argument, ast.Starred) for argument in call.args)
        if not is_plain or not inspect.isfunction(function := getattr(callee, "__func__", callee) if callable(callee) else None):
            continue
        if function.__code__.co_filename == "<turtle._window>":
            function = inspect.unwrap(function)
        arguments = [None] * (len(call.args) + inspect.ismethod(callee))
        signature = inspect.signature(function, follow_wrapped=False)
        try:
            signature.bind(*arguments, **keywords)
            continue
        except TypeError:
            # Because the arguments do not fit, this call fails before any of the function's code runs.
            if not fails_alike(error, lambda target, given, named: target(*given, **named), function, arguments, keywords):
                continue
        if any(outer.args and ast.dump(outer.args[0]) == ast.dump(call) and is_map(outer) for outer in nodes(site, ast.Call)):
            if not call.args and not keywords:
                return Mistake("map-called", name=name)
        parameters = [str(parameter.replace(annotation=parameter.empty)) for parameter in signature.parameters.values()]
        if inspect.ismethod(callee) and parameters[:1] not in (["self"], ["cls"]):
            return Mistake("missing-self", definition=f"def {function.__name__}({', '.join(['self', *parameters])}):")
        owner = resolve(call.func.value, site) if isinstance(call.func, ast.Attribute) else None
        if isinstance(owner, type) and not inspect.ismethod(callee) and parameters[:1] == ["self"] and name[-2:] != "__":
            return Mistake("class-not-called", name=name.rpartition(".")[0], type=owner.__name__)
        return Mistake("wrong-arguments", name=name, usage=f"{name}({', '.join(parameters[inspect.ismethod(callee) :])})")
    return None


def explain_handler(handle: "Any") -> "Mistake | None":
    """Explains a `TypeError` that was raised before the handler's first line."""
    try:
        signature = inspect.signature(handle)
    except (TypeError, ValueError):
        return None
    for count in 1, 2:
        try:
            signature.bind(*range(count))
            return None
        except TypeError:
            pass
    return Mistake("handler-parameters")
