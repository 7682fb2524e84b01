"""Keeps the log lines and the `Http_*` variables of concurrent calls apart."""

import _thread
import io
import posix
import sys

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from contextvars import Context as Context
    from contextvars import ContextVar
    from typing import Any
else:
    # Both classes are part of the interpreter, but their module is a shared library, and loading it costs time and memory.
    found = {kind.__name__: kind for kind in object.__subclasses__() if kind.__module__ == "_contextvars"}
    Context, ContextVar = (found.get(name) or getattr(__import__("_contextvars"), name) for name in ("Context", "ContextVar"))

# Longer lines are split, so that the watchdog never cuts off their tag and a pipe never mixes them with other lines.
MAX_LINE = 4000


class Log:
    """Writes whole lines to the log, tagged if the request has a valid `X-Function-Run`."""

    def __init__(self, head: str = "") -> None:
        run = head.partition("\nx-function-run: ")[2].partition("\n")[0]
        is_valid = 8 <= len(run) <= 32 and not run.strip("0123456789abcdefABCDEF")
        self.tag = f"[run {run}] ".encode() if is_valid else b""
        self.unfinished = {1: b"", 2: b""}
        self.last_used = 1
        self.lock = _thread.RLock()

    def write(self, descriptor: int, data: bytes) -> None:
        with self.lock:
            *lines, rest = (self.unfinished[descriptor] + data).split(b"\n")
            if len(rest) > 1 << 16:
                lines, rest = [*lines, rest], b""
            self.unfinished[descriptor] = rest
            for line in lines:
                start = 0
                while self.tag and len(line) - start > MAX_LINE:
                    end = start + MAX_LINE
                    while line[end] >> 6 == 2 and end > start + MAX_LINE - 3:
                        end -= 1  # Inside a character.
                    self.put(descriptor, self.tag + line[start:end])
                    start = end
                self.put(descriptor, self.tag + line[start:])

    def put(self, descriptor: int, line: bytes) -> None:
        self.last_used = descriptor
        line += b"\n"
        while line:
            line = line[posix.write(descriptor, line) :]

    def finish_lines(self) -> None:
        for descriptor, rest in self.unfinished.items():
            if rest:
                self.write(descriptor, b"\n")

    def end(self) -> None:
        """Finishes the call's lines. Whatever its threads write afterwards has no tag."""
        with self.lock:
            try:
                self.finish_lines()
                if self.tag:
                    self.put(self.last_used, self.tag[:-1])
            except OSError:
                pass  # The function has closed the stream.
            self.tag = b""


class Call:
    """The state of one call. Its head is empty before the handler runs and after it has returned."""

    def __init__(self, log: Log, head: str = "", announce_job: "Callable[[bool], object] | None" = None) -> None:
        self.log, self.head = log, head
        # Tells the watchdog that a job has started or ended, so that it pauses the time limit.
        self.announce_job = announce_job
        self.parsed: dict[bytes, bytes] | None = None
        # The last picture that the code has shown, and the last chart that it has rendered.
        self.shown: tuple[str, bytes] | None = None
        self.rendered: tuple[str, bytes] | None = None

    def variables(self) -> dict[bytes, bytes]:
        if not self.head:
            return {}
        if self.parsed is None:
            from _bramble.request import variables

            self.parsed = variables(self.head)
        return self.parsed


outside = Call(Log())
current = ContextVar("call", default=outside)


class Stream(io.RawIOBase):
    """A standard stream that writes to the current call's log."""

    def __init__(self, descriptor: int, name: str) -> None:
        self.descriptor, self.name = descriptor, name

    def writable(self) -> bool:
        return True

    def fileno(self) -> int:
        return self.descriptor

    def write(self, data: "Any") -> int:
        data = bytes(memoryview(data))
        current.get().log.write(self.descriptor, data)
        return len(data)


class Environment(dict[bytes, bytes]):
    """The contents of `os.environ`, including the current call's variables."""

    def __missing__(self, name: bytes) -> bytes:
        return (current.get().variables() if name.startswith(b"Http_") else {})[name]

    def __iter__(self) -> "Iterator[bytes]":
        return iter(dict.fromkeys([*self.keys(), *current.get().variables()]))

    def __len__(self) -> int:
        return sum(1 for _ in self)

    def __delitem__(self, name: bytes) -> None:
        if self.pop(name, None) is None:
            del current.get().variables()[name]


def inheriting(function: "Callable[..., Any]") -> "Callable[..., Any]":
    """Wraps a function so that it belongs to the current call, whichever thread runs it."""
    call = current.get()

    def run(*args: object, **kwargs: object) -> object:
        current.set(call)
        return function(*args, **kwargs)

    return run


def adapt(module: "Any") -> None:
    """Makes the tasks of a thread pool belong to the call that submits them, not to the one that started the thread."""
    submit = module.ThreadPoolExecutor.submit
    module.ThreadPoolExecutor.submit = lambda pool, task, /, *args, **kwargs: submit(pool, inheriting(task), *args, **kwargs)


def install() -> None:
    """Replaces the standard streams, the environment and the functions that start threads."""
    for descriptor, name, errors in (1, "stdout", "surrogateescape"), (2, "stderr", "backslashreplace"):
        stream = io.TextIOWrapper(Stream(descriptor, f"<{name}>"), "utf-8", errors, write_through=True)
        vars(sys).update({name: stream, f"__{name}__": stream})
    vars(posix)["environ"] = Environment(posix.environ)
    if "os" in sys.modules:
        sys.modules["os"].environ._data = sys.modules["os"].environb._data = posix.environ

    def wrapped(start: "Callable[..., Any]") -> "Callable[..., Any]":
        return lambda function, *args, **kwargs: start(inheriting(function), *args, **kwargs)

    for name in {"start_new_thread", "start_joinable_thread"} & vars(_thread).keys():
        setattr(_thread, name, wrapped(getattr(_thread, name)))


def flush() -> None:
    """Flushes the standard streams, which the function may have replaced or closed."""
    for stream in sys.stdout, sys.stderr, sys.__stdout__, sys.__stderr__:
        try:
            if stream:
                stream.flush()
        except Exception:
            pass
