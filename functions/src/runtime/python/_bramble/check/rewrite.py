"""Rewrites a check's assertions, so that they all run, ignore typography, and can explain a failure.

Every statement that `api::tasks::warnings` counts as a test must be tested here.
"""

import ast

from _bramble.check.typography import SEARCHES, plain

MAX_SHOWN = 100
# Functions and methods that are only ever called for their verdict.
PREDICATES = {"all", "any", "callable", "hasattr", "isinstance", "re.search", "re.match", "re.fullmatch", "math.isclose", "os.path.exists"}
TEXT_PREDICATES = {name for name in dir(str) if name.startswith("is") or name.endswith("swith")}


def shown(text: str) -> str:
    line = " ".join(part.strip() for part in text.splitlines())
    return line if len(line) <= MAX_SHOWN else line[: MAX_SHOWN - 1] + "…"


def names(tree: ast.AST) -> set[str]:
    return {node.id for node in ast.walk(tree) if isinstance(node, ast.Name)}


def call(name: str, *arguments: ast.expr) -> ast.expr:
    return ast.Call(ast.Name(name, ast.Load()), list(arguments), [])


def is_condition(node: ast.expr) -> bool:
    if isinstance(node, ast.BoolOp):
        return is_condition(node.values[-1])
    if isinstance(node, ast.Call):
        return getattr(node.func, "attr", "") in TEXT_PREDICATES or ast.unparse(node.func) in PREDICATES
    if isinstance(node, ast.Tuple):
        return bool(node.elts) and is_condition(node.elts[0])
    return isinstance(node, ast.Compare) or (isinstance(node, ast.UnaryOp) and isinstance(node.op, ast.Not))


def is_test(node: ast.AST) -> bool:
    return isinstance(node, (ast.Assert, ast.Raise)) or (isinstance(node, ast.Expr) and is_condition(node.value))


def call_forgotten_tests(tree: ast.Module) -> None:
    """Appends a call for each function that tests something, needs no arguments and is never used."""
    used = names(tree)
    for node in tree.body.copy():
        if isinstance(node, ast.FunctionDef) and node.name not in used and not node.args.args:
            if node.name.startswith("test") or any(map(is_test, ast.walk(node))):
                tree.body.append(ast.copy_location(ast.Expr(call(node.name)), node))


def assertion(condition: ast.expr) -> ast.Assert:
    """Turns a condition into an assertion. A tuple has several conditions, or ends with a message."""
    parts = condition.elts.copy() if isinstance(condition, ast.Tuple) else [condition]
    message = parts.pop() if len(parts) > 1 and not is_condition(parts[-1]) else None
    test = ast.copy_location(ast.BoolOp(ast.And(), parts), condition) if len(parts) > 1 else parts[0]
    return ast.copy_location(ast.Assert(test, message), condition)


def ignored_verdicts(tree: ast.Module) -> set[ast.AST]:
    """Returns the `return` statements of test functions whose result is never used."""
    bare = {node.value.func for node in ast.walk(tree) if isinstance(node, ast.Expr) and isinstance(node.value, ast.Call)}
    used = {node.id for node in ast.walk(tree) if isinstance(node, ast.Name) and node not in bare}
    tests = (node for node in tree.body if isinstance(node, ast.FunctionDef) and node.name.startswith("test"))
    nodes: list[ast.AST] = [node for node in tests if node.name not in used]
    found: set[ast.AST] = set()
    while nodes:
        children = list(ast.iter_child_nodes(nodes.pop()))
        found.update(child for child in children if isinstance(child, ast.Return))
        nodes += [child for child in children if not isinstance(child, (ast.FunctionDef, ast.AsyncFunctionDef))]
    return found


def printed_names(tree: ast.Module) -> set[str]:
    """Returns the names whose values may come from the program's output or responses."""
    found, count = {"output", "request"}, 0
    while len(found) > count:
        count = len(found)
        for node in ast.walk(tree):
            if isinstance(node, (ast.For, ast.comprehension)) and names(node.iter) & found:
                found |= names(node.target)
            elif isinstance(node, ast.Assign) and names(node.value) & found:
                found.update(*map(names, node.targets))
            elif isinstance(node, ast.arg):
                found.add(node.arg)
    return found


class Rewriter(ast.NodeTransformer):
    """Replaces each `assert` with a call that knows its source code and its values."""

    def __init__(self, source: str, tree: ast.Module) -> None:
        self.source, self.printed, self.verdicts = source, printed_names(tree), ignored_verdicts(tree)
        calls = (node for node in ast.walk(tree) if isinstance(node, ast.Call) and isinstance(node.func, ast.Name))
        inputs: list[ast.AST] = [argument for node in calls for argument in node.args]
        inputs += [node for node in ast.walk(tree) if isinstance(node, (ast.Assign, ast.Tuple))]
        # A check that gives typographic text to a function may be testing whether the function replaces it.
        self.tests_typography = any(
            isinstance(node, ast.Constant) and plain(node.value) != node.value for value in inputs for node in ast.walk(value)
        )

    def code(self, node: ast.expr) -> ast.expr:
        return ast.Constant(shown(ast.get_source_segment(self.source, node) or ""))

    def is_lenient(self, node: ast.expr) -> bool:
        return not self.tests_typography or bool(names(node) & self.printed)

    def visit_Expr(self, node: ast.Expr) -> ast.AST:
        if is_test(node):
            return self.visit_Assert(assertion(node.value))
        return self.generic_visit(node)

    def visit_Return(self, node: ast.Return) -> "ast.AST | list[ast.stmt]":
        if node in self.verdicts and node.value and (is_condition(node.value) or getattr(node.value, "value", None) is False):
            return [self.visit_Assert(assertion(node.value)), ast.copy_location(ast.Return(None), node)]
        return self.generic_visit(node)

    def visit_Call(self, node: ast.Call) -> ast.expr:
        self.generic_visit(node)
        name = getattr(node.func, "attr", getattr(node.func, "id", ""))
        if name in SEARCHES and (name == "compile" or self.is_lenient(node)):
            node.func = call("__lenient__", node.func)
        return node

    def visit_Compare(self, node: ast.Compare) -> ast.expr:
        self.generic_visit(node)
        if not self.is_lenient(node) or any(isinstance(op, (ast.Is, ast.IsNot)) for op in node.ops):
            return node
        if len(node.ops) == 1 and isinstance(node.ops[0], (ast.In, ast.NotIn)):
            found = call("__is_within__", node.left, node.comparators[0])
            return found if isinstance(node.ops[0], ast.In) else ast.UnaryOp(ast.Not(), found)
        node.left, *node.comparators = (call("__plain__", side) for side in (node.left, *node.comparators))
        return node

    def explained(self, test: ast.expr) -> "ast.expr | None":
        """Returns a call that reports both sides of `test`, if it is a simple comparison."""
        if not isinstance(test, ast.Compare) or len(test.ops) != 1:
            return None
        left, right = test.left, test.comparators[0]
        if isinstance(test.ops[0], ast.Eq):
            is_reversed = isinstance(left, ast.Constant) or getattr(right, "id", "") == "output"
            actual, expected = (right, left) if is_reversed else (left, right)
            name, sides = "__equal__", [actual, expected, ast.Constant(isinstance(actual, ast.Call))]
        elif isinstance(test.ops[0], ast.In) and not isinstance(right, (ast.Constant, ast.List, ast.Set, ast.Tuple)):
            name, actual, sides = "__within__", right, [left, right]
        else:
            return None
        return call(name, self.code(actual), ast.Constant(self.is_lenient(test)), *map(self.visit, sides))

    def visit_Assert(self, node: ast.Assert) -> ast.stmt:
        if not node.msg and (comparison := self.explained(node.test)):
            return ast.copy_location(ast.Expr(comparison), node)
        reject = ast.Expr(call("__reject__", self.code(node.test), *filter(None, [node.msg])))
        return ast.copy_location(ast.If(self.visit(node.test), [ast.Pass()], [reject]), node)


def rewritten(source: str, file: str) -> ast.Module:
    tree = ast.parse(source, file)
    call_forgotten_tests(tree)
    Rewriter(source, tree).visit(tree)
    return ast.fix_missing_locations(tree)
