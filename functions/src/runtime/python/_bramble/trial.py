"""Finds out whether the code can start, without running a script or calling a handler.

A failure keeps the previous version in service, so only mistakes that are certain count.
"""

import _ast as ast
import _imp
import errno
import io
import posix
import sys

from _bramble import Mistake, folder, like_openfaas, main, names, outline, search

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator
    from typing import Any

# After code that uses one of these names, the program may have ended, or may find other modules.
UNPREDICTABLE = {
    *"SystemExit _exit exit quit execl execlp execv execve execvp exec eval".split(),
    *"__import__ __path__ addsitedir extractall meta_path modules path_hooks unpack_archive".split(),
}
MISSPELT = ("handler", "handle", "hande", "hanlde", "handel")


def import_failed(error: BaseException) -> tuple[str, bytes]:
    """Returns the response to an import that has raised `error`."""
    if (vars(error).get("i18n") or [""])[0] == "python.map-outside-call":
        return "", b""  # The import may work during a call.
    from _bramble.failure import failed

    head, body = failed(error, None)
    return head + in_use(error), body


def in_use(error: BaseException) -> str:
    """Returns the header line that tells the watchdog that the serving code may hold a pin, a port or a lock."""
    cause: BaseException | None = error
    for _ in range(10):
        is_taken = isinstance(cause, OSError) and cause.errno in (errno.EADDRINUSE, errno.EAGAIN, errno.EBUSY, errno.ENOMEM)
        if is_taken or (isinstance(cause, Mistake) and cause.key == "pins-in-use"):
            return "\nx-bramble-in-use: true"
        cause = cause and (cause.__cause__ or cause.__context__)
    return ""


def pass_if_request_is_used() -> None:
    """Ends the process of a classic handler as soon as its import turns to the request, which a trial does not have."""

    class Variables(dict[bytes, bytes]):
        def __getitem__(self, name: bytes) -> bytes:
            if name.startswith(b"Http_"):
                posix._exit(0)
            return super().__getitem__(name)

    class Body(io.FileIO):
        def read(self, *_: object) -> "Any":
            posix._exit(0)

        readall = readinto = read

    vars(posix)["environ"] = Variables(posix.environ)
    if "os" in sys.modules:
        sys.modules["os"].environ._data = sys.modules["os"].environb._data = posix.environ
    sys.stdin = io.TextIOWrapper(io.BufferedReader(Body(0, closefd=False)))


def read_script(is_classic: bool) -> "tuple[str, bytes] | None":
    """Returns the response to a mistake that shows without running handler.py, if there is one."""
    reader = Reader()
    try:
        if (not like_openfaas or reader.read(folder + "__init__.py")) and reader.read(main.FILE) and not is_classic:
            return missing_handler([*reader.trees.values()])
    except (ImportError, SyntaxError) as error:
        return import_failed(error)
    except (Exception, SystemExit):
        pass  # For example, the code is nested too deeply, or a library needs the request.
    return None


class Reader:
    """Follows the unconditional imports of the function's files."""

    def __init__(self) -> None:
        self.trees: dict[str, Any] = {}
        # The strings in the code so far. A module that they mention may have been written or installed.
        self.texts: list[str] = []

    def read(self, file: str) -> bool:
        """Raises the error that running `file` would meet. Returns False if what follows cannot be predicted."""
        if file in self.trees or not exists(file):
            return True
        with open(file, "rb") as source:
            tree: Any = compile(source.read(), file, "exec", ast.PyCF_ONLY_AST, dont_inherit=True)
        self.trees[file] = tree
        compile(tree, file, "exec", dont_inherit=True)
        preloaded = {module for module, _ in outline.leading_imports()} if file == main.FILE else set()
        for node in tree.body:
            if not self.is_predictable(node):
                return False
            for statement in single_imports(node):
                if not self.follow(statement, file, preloaded):
                    return False
        return True

    def is_predictable(self, statement: "Any") -> bool:
        if isinstance(statement, ast.Raise) or (isinstance(statement, ast.While) and isinstance(statement.test, ast.Constant)):
            return False
        is_docstring = isinstance(statement, ast.Expr) and isinstance(statement.value, ast.Constant)
        for node in outline.walk(statement):
            if isinstance(node, ast.Constant) and isinstance(node.value, str) and not is_docstring:
                self.texts.append(node.value)
            name = getattr(node, "id", "") or getattr(node, "attr", "") or (isinstance(node, ast.alias) and node.name)
            owner = getattr(getattr(node, "value", None), "id", "") or getattr(statement, "module", "")
            if name in UNPREDICTABLE or (name == "path" and owner != "os"):
                return False
        return True

    def follow(self, statement: "Any", file: str, preloaded: set[str]) -> bool:
        is_from = isinstance(statement, ast.ImportFrom)
        module = (statement.module or "") if is_from else statement.names[0].name
        parts = module.split(".") if module else []
        if is_from and statement.level:
            home = file.rsplit("/", statement.level)[0] + "/"
        elif parts[0] == main.PACKAGE:
            home, parts = folder, parts[1:]
        else:
            home = own_home(module)
        if not home.startswith(folder):
            # An import that has been preloaded, or whose module is missing, runs nothing new.
            if not home and (module in preloaded or (is_missing(parts[0]) and not self.mentions(parts[0]))):
                attempt(statement, file)
            return True
        if home == folder and parts and not any(exists(folder + parts[0] + ending) for ending in ("", ".py", ".pyc")):
            if file.rpartition("/")[0] + "/" == folder and not self.mentions(parts[0]):
                attempt(statement, file)
            return True
        return all(map(self.read, own_files(home, parts, [alias.name for alias in statement.names] if is_from else [])))

    def mentions(self, module: str) -> bool:
        return any(module in text or "pip" in text.split() for text in self.texts)


def exists(path: str) -> bool:
    return posix.access(path, posix.F_OK)


def single_imports(node: "Any") -> "list[Any]":
    """Returns the import statements in `node`, with one module each."""
    if isinstance(node, ast.Import):
        place = {name: getattr(node, name) for name in node._attributes}
        return [ast.Import([alias], **place) for alias in node.names]
    return [node] if isinstance(node, ast.ImportFrom) and node.module != "__future__" else []


def is_built_in(name: str) -> bool:
    return name in sys.modules or name in names or bool(_imp.is_builtin(name)) or _imp.is_frozen(name)


def is_missing(name: str) -> bool:
    return not is_built_in(name) and not search(name, None)


def own_home(module: str) -> str:
    """Returns the function's folder if importing `module` loads one of its files, and otherwise an empty string."""
    from _bramble.layout import is_hidden

    top = module.partition(".")[0]
    if not like_openfaas and top == module and is_hidden(top):
        return folder
    spec = None if is_built_in(top) else search(top, None)
    places = [spec.origin or "", *(spec.submodule_search_locations or ())] if spec else []
    return folder if any(place.startswith(folder) for place in places) else ""


def own_files(home: str, parts: list[str], members: list[str]) -> "Iterator[str]":
    """Yields the files that may run when the module `parts` in the folder `home` is imported, and `members` from it."""
    for part in parts:
        if not exists(f"{home}{part}/__init__.py") and exists(f"{home}{part}.py"):
            yield f"{home}{part}.py"
            return
        home += part + "/"
        yield home + "__init__.py"
    definitions = b""
    if exists(home + "__init__.py"):
        with open(home + "__init__.py", "rb") as source:
            definitions = source.read()
    for member in members:
        if member.encode() not in definitions and b"*" not in definitions:
            yield from own_files(home, [member], [])


def attempt(statement: "Any", file: str) -> None:
    """Runs one import statement in its place, so that a failure is explained as it would be in a call."""
    main.package()
    code = compile(ast.Module([statement], []), file, "exec", dont_inherit=True)
    exec(code, {"__name__": "__main__", "__package__": main.PACKAGE, "__file__": file})


def missing_handler(trees: "list[Any]") -> "tuple[str, bytes] | None":
    """Explains a script that can print nothing, because its only purpose is to define a handler that it has misnamed."""
    line, mistake = outline.forgotten_function() or (0, None)
    if not mistake or mistake.key == "misspelt-main" or any(map(may_act, trees)):
        return None
    found = next(node for node in outline.walk(outline.parse()) if isinstance(node, outline.FUNCTIONS) and node.lineno == line)
    takes_request = any(parameter.arg in ("event", "req", "request") for parameter in found.args.args[:2])
    is_misspelt = found.name.lower() in MISSPELT and mistake.key != "indented-handler"
    # Any other file of definitions may be meant for the checks of a task.
    if not (like_openfaas or takes_request or is_misspelt):
        return None
    from _bramble.calls import outside
    from _bramble.failure import explained

    return explained(500, (main.FILE, line), mistake, outside.log)


def may_act(tree: "Any") -> bool:
    """Returns whether running a file may print something, or define a handler in a way that only running it reveals."""
    if {"print", "input", "exec", "globals", "setattr", "vars"} & outline.reachable(tree, tree.body):
        return True
    for node in outline.walk(tree, nested=False):
        if (isinstance(node, ast.Expr) and isinstance(node.value, ast.Call)) or (isinstance(node, ast.alias) and node.name == "*"):
            return True
        if isinstance(node, ast.Name) and node.id == "handle":
            return True
    return False
