"""Decides whether a function could have influenced the parent's imports. A false alarm only costs a new interpreter."""

import posix

from _bramble.parent import hidden, recorder

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

# The beginnings of the variables that are read where `recorder` cannot see it: by the loader, compiled libraries and the runtime.
# This includes `BRAMBLE_PYTHON_FORK`, with which a function opts out.
EARLY_VARIABLES = tuple(
    b"""BLIS_ BRAMBLE_CONSOLE BRAMBLE_PYTHON FREETYPE_ GCONV_ GFORTRAN_ GLIBC_ GOMP_ GOTO LANG= LANGUAGE= LC_ LD_ LOCPATH= MALLOC_ MKL_
    NPY_ NUMPY_ OMP_ OPENBLAS_ OPENSSL_ PATH= SQLITE_ SSL TMPDIR= TZDIR=""".split()
)
# Packages whose purpose is to change other modules or the environment.
PATCHERS = {"dotenv", "eventlet", "freezegun", "gevent", "pyfakefs", "truststore", "wrapt"}
# Signs that code changes how later imports behave.
SIGNS = b""".environ .modules __dict__ addaudithook addsitedir builtins delattr( exec( meta_path mock path.append path.extend path.insert
    path_hooks putenv reload( setattr( setdlopenflags setLoggerClass setlocale sys.path unsetenv vars( environ.
    dictConfig fileConfig""".split()


def exist(variables: dict[bytes, bytes], folder: str, packages: list[str]) -> bool:
    for name, value in variables.items():
        if posix.environ.get(name) != value and (name in recorder.variables_read or (name + b"=").startswith(EARLY_VARIABLES)):
            return True
    # The standard library comes first in the search path, so a function cannot replace its modules.
    for entry in (entry for path in (folder, *packages) for entry in posix.listdir(path)):
        module = entry.partition(".")[0] if entry.endswith((".py", ".pyc", ".so")) else entry
        if module in hidden.from_kit or module in recorder.missing or module in PATCHERS:
            return True
    # A wheel may configure numpy before importing it, and numpy cannot be loaded a second time.
    if "numpy" in hidden.from_kit and any(map(depends_on_numpy, packages)):
        return True
    files = list(sources(folder))
    return any(map(changes_modules, files if len(files) > 1 else map(before_last_import, files)))


def depends_on_numpy(package: str) -> bool:
    for entry in posix.listdir(package):
        if entry.endswith(".dist-info") and posix.access(path := f"{package}/{entry}/METADATA", posix.F_OK):
            with open(path, "rb", 0) as file:
                return b"requires-dist: numpy" in file.read().lower()
    return False


def sources(folder: str) -> "Iterator[bytes]":
    for entry in list(posix.scandir(folder)):
        if entry.is_dir(follow_symlinks=False):
            yield from sources(entry.path)
        elif entry.name.endswith(".py"):
            with open(entry.path, "rb", 0) as file:
                yield file.read()


def before_last_import(source: bytes) -> bytes:
    """Returns the part of a file that can run before one of its imports."""
    lines = [line for line in source.splitlines() if b"import" in line.partition(b"#")[0]]
    if all(line.startswith((b"import ", b"from ")) for line in lines):
        return source[: source.rfind(b"import") + 1]
    return source


def changes_modules(source: bytes) -> bool:
    """Returns whether code has one of the `SIGNS`, or assigns to a part of something that it has imported."""
    without_reads = source.replace(b"environ.get(", b"").replace(b"environ[", b"")
    if any(sign in without_reads for sign in SIGNS):
        return True
    statements = source.replace(b";", b"\n").replace(b": ", b"\n").replace(b"):", b"\n").replace(b",", b" ").splitlines()
    imported = {word.strip(b"()").partition(b".")[0] for line in statements if b"import " in line for word in line.split()}
    for line in statements:
        targets = line if line.lstrip().startswith(b"del ") else line.replace(b"==", b"").rpartition(b"=")[0]
        if b"environ[" in targets or b"environb" in line:
            return True
        # After a call's bracket, `=` marks a keyword argument.
        for target in targets.replace(b"[", b". ").replace(b"=", b" ").split():
            if b"(" in target:
                break
            if b"." in target and target.partition(b".")[0] in imported:
                return True
    return False
