"""Reads the structure of handler.py without running it."""

import _ast as ast

from _bramble import Mistake, main, template

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator
    from typing import Any

FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef)
# A `handle` with one of these parameters is meant to receive requests.
REQUEST_NAMES = {"", "body", "context", "ctx", "data", "event", "payload", "req", "request"}
# Importing these modules prints text or opens a browser.
NOT_PRELOADED = ("this", "antigravity", "__hello__", "__phello__", "__main__")


def parse() -> "Any":
    return compile(main.read(), main.FILE, "exec", ast.PyCF_ONLY_AST, dont_inherit=True)


def walk(node: "Any", nested: bool = True) -> "Iterator[Any]":
    """Yields a node and its descendants. Without `nested`, it skips the contents of functions and classes."""
    pending = [node]
    while pending:
        node = pending.pop()
        yield node
        if nested or not isinstance(node, (*FUNCTIONS, ast.ClassDef)):
            for field in node._fields:
                value = getattr(node, field, None)
                pending += [child for child in (value if isinstance(value, list) else [value]) if isinstance(child, ast.AST)]


def reads(tree: "Any", name: str) -> "list[Any]":
    return [node for node in walk(tree) if isinstance(node, ast.Name) and node.id == name and isinstance(node.ctx, ast.Load)]


def style(defined: bool) -> str:
    """Returns `handler`, `classic` or `script`. `defined` is true if the file has `def handle`."""
    if not defined and not binds_handler(parse()):
        return "script"
    if template != "python3":
        return "handler"
    from _bramble.handler import takes_event

    for node in walk(parse(), nested=False):
        if isinstance(node, FUNCTIONS) and node.name == "handle":
            names = [parameter.arg for parameter in node.args.posonlyargs + node.args.args]
            if takes_event(names, optional=len(names) - len(node.args.defaults) < 2):
                return "handler"
    return "classic"


def is_subroutine() -> bool:
    """Returns whether a script uses `handle` as an ordinary function. Real handlers may also call themselves, as a test."""
    tree = parse()
    handle = next((node for node in reversed(tree.body) if isinstance(node, FUNCTIONS) and node.name == "handle"), None)
    if not handle or handle.decorator_list or handle.args.vararg:
        return False
    parameters = [parameter.arg.strip("_") for parameter in handle.args.posonlyargs + handle.args.args]
    if not parameters or len(parameters) - len(handle.args.defaults) > 2:
        # No request could be passed to it.
        return "handle" in reachable(tree, tree.body)
    on_import = reachable(tree, unguarded(tree))
    if "handle" not in on_import or REQUEST_NAMES.intersection(parameters):
        return False
    if "input" in on_import:
        return True
    inside = [node for statement in handle.body for node in walk(statement, nested=False)]
    responds = any(isinstance(node, (ast.Return, ast.Yield, ast.YieldFrom)) and node.value for node in inside)
    draws = any(word in main.read() for word in (b"import turtle", b"from turtle", b"turtle.", b".show("))
    return "print" in on_import and not responds and not draws


def uses_handle_itself() -> bool:
    """Returns whether importing the file passes `handle` something other than requests, such as typed lines or clicks."""
    tree = parse()
    handle = next((node for node in reversed(tree.body) if isinstance(node, FUNCTIONS) and node.name == "handle"), None)
    statements = [node for node in unguarded(tree) if not isinstance(node, (*FUNCTIONS, ast.ClassDef))]
    on_import = reachable(tree, statements)
    statements += [node for node in tree.body if getattr(node, "name", None) in on_import]
    if not handle or not any(reads(node, "handle") for node in statements):
        return False
    return "input" in on_import or not REQUEST_NAMES.intersection(parameter.arg.strip("_") for parameter in handle.args.args)


def unguarded(tree: "Any") -> "list[Any]":
    """Returns the file's statements without its main block."""
    return [node for node in tree.body if not (isinstance(node, ast.If) and reads(node.test, "__name__"))]


def reachable(tree: "Any", statements: "list[Any]") -> set[str]:
    """Returns the names that these statements call, directly or through the file's functions and classes."""
    definitions = {node.name: node for node in tree.body if isinstance(node, (*FUNCTIONS, ast.ClassDef))}
    pending = [node for statement in statements for node in walk(statement, nested=False)]
    names = set()
    while pending:
        node = pending.pop()
        if isinstance(node, ast.Call):
            names.add(name := getattr(node.func, "id", ""))
            if name in definitions:
                pending += walk(definitions.pop(name))
    return names


def console_hint(has_handle: bool) -> "Mistake | None":
    """Explains why a run did nothing, if it has only defined functions."""
    try:
        tree = parse()
    except (OSError, SyntaxError, ValueError):
        return None  # The program has changed its own file.
    if has_handle:
        return None if reads(tree, "handle") else Mistake("handler-in-console")
    forgotten = None if reachable(tree, tree.body) else forgotten_function()
    return forgotten[1] if forgotten else None


def binds_handler(tree: "Any") -> bool:
    """Returns whether the file imports or assigns a handler. A script may also have an ordinary variable called `handle`."""
    for node in walk(tree, nested=False):
        if isinstance(node, ast.ImportFrom):
            if any((alias.asname or alias.name) == "handle" for alias in node.names):
                return True
            if node.names[0].name == "*" and exports_handler(node):
                return True
        targets = [node.target] if isinstance(node, ast.AnnAssign) else node.targets if isinstance(node, ast.Assign) else []
        if any(getattr(target, "id", "") == "handle" for target in targets) and is_handler(tree, node.value):
            return True
    return False


def exports_handler(node: "Any") -> bool:
    from _bramble.layout import own_modules, sources

    is_own = node.level or node.module.partition(".")[0] in {main.PACKAGE, *own_modules()}
    return is_own and any(b"\ndef handle(" in b"\n" + source or b"\nhandle =" in source for source in sources())


def is_handler(tree: "Any", value: "Any") -> bool:
    """Returns whether the value assigned to `handle` is a function, judging by its form and by how the file uses it."""
    if isinstance(value, ast.Lambda):
        return True
    if not isinstance(value, (ast.Name, ast.Attribute, ast.Call, ast.Subscript, ast.IfExp, ast.BoolOp)) or reads(value, "input"):
        return False
    name = getattr(value.func if isinstance(value, ast.Call) else value, "id", "")
    for node in tree.body:
        if isinstance(node, (*FUNCTIONS, ast.ClassDef)) and node.name == name:
            inner = [getattr(other, "name", "") for other in walk(node) if isinstance(other, (*FUNCTIONS, ast.Lambda))]
            # One of the file's functions, the result of one that builds functions, or a callable object.
            if isinstance(value, ast.Name) or "__call__" in inner or (isinstance(node, FUNCTIONS) and len(inner) > 1):
                return True
    callees = [node.func for node in walk(tree) if isinstance(node, ast.Call)]
    return all(node in callees for node in reads(tree, "handle"))


def leading_imports() -> "Iterator[tuple[str, list[str]]]":
    """Yields the library modules, with the names taken from each, that the file imports before it runs any code of its own."""
    own = {main.PACKAGE, *(name.removesuffix(".py") for name in main.entries)}
    for node in parse().body:
        if isinstance(node, ast.Import):
            found: list[tuple[str, list[str]]] = [(alias.name, []) for alias in node.names]
        elif isinstance(node, ast.ImportFrom) and not node.level:
            found = [(node.module or "", [alias.name for alias in node.names])]
        elif isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant):
            continue
        else:
            return
        for module, names in found:
            if module.partition(".")[0] in own:
                return
            if module not in NOT_PRELOADED:
                yield module, names


def is_final_pause(line: int) -> bool:
    """Returns whether this line is an `input(…)` that ends a longer script, where it only keeps a terminal or a window open."""
    statements = [node for node in parse().body if not isinstance(node, (ast.Import, ast.ImportFrom))]
    if len(statements) < 2 or not isinstance(last := statements[-1], ast.Expr) or not isinstance(last.value, ast.Call):
        return False
    is_input = getattr(last.value.func, "id", "") == "input" and statements[-2].end_lineno < last.lineno <= line
    # Without a question, it could also be the last of several that skip lines.
    return is_input and bool(last.value.args or not reads(statements[-2], "input"))


def forgotten_function() -> "tuple[int, Mistake] | None":
    """Explains why a script printed nothing, if it never runs one of its functions or its main block. Returns the line too."""
    tree = parse()
    for node in tree.body:
        if isinstance(node, ast.If) and isinstance(test := node.test, ast.Compare) and isinstance(test.ops[0], ast.Eq):
            words = [str(getattr(side, "id", getattr(side, "value", ""))) for side in (test.left, test.comparators[0])]
            if [word.strip("_ ").lower() for word in words] == ["name", "main"] and (words[1] != "__main__" or not reads(test, "__name__")):
                return node.lineno, Mistake("misspelt-main")
    unused = [node for node in tree.body if isinstance(node, FUNCTIONS) and not node.decorator_list and not reads(tree, node.name)]
    for node in unused:
        first = node.args.args[0].arg if node.args.args else ""
        if first in ("event", "req", "request") or "handl" in node.name.lower() or node.name.lower() in ("hande", "hanlde", "handel"):
            return node.lineno, Mistake("misnamed-handler", name=node.name)
    if any(isinstance(node, ast.Expr) and isinstance(node.value, ast.Call) for node in walk(tree, nested=False)):
        return None
    for node in walk(tree):
        if isinstance(node, FUNCTIONS) and node.name == "handle":
            return node.lineno, Mistake("indented-handler")
    return (unused[-1].lineno, Mistake("never-called", name=unused[-1].name)) if unused else None
