"""Runs one call of a script or a classic handler, in the child process that `processes` has started for it."""

import builtins
import faulthandler
import gc
import io
import marshal
import posix
import sys

from _bramble import Mistake, calls, interactive, main, outline, setting, template, writes

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from types import CodeType
    from typing import Any


class Report:
    """What the child tells its parent. Without a `response`, the response is what it has printed."""

    def __init__(self, *values: "Any") -> None:
        self.response: tuple[str, bytes] | None = None
        self.traceback = b""
        # A chart that is the response unless the script has printed a picture or a page.
        self.rendered: tuple[str, bytes] | None = None
        # What `input()` has added to the output.
        self.questions: list[bytes] = []
        self.content_type = ""
        self.is_script = False
        self.has_handler = False
        self.has_copy = False
        if values:
            vars(self).update(values)


report = Report()
read_line, open_stream = input, open
# Whether the request has a body.
has_input = False
# Whether there is no request, because a classic handler is only to be imported.
is_trial = False
# A script that retries after every error would ask for input until it is stopped. It may find none this many times.
attempts_left = 100
# Responds to an error and exits, without raising anything that the script could catch.
abort: "Callable[[BaseException], None]"


def ask(prompt: object = "", /) -> str:
    """Replaces `input`. A question is followed by its answer, as in a terminal."""
    global attempts_left
    question = str(prompt)
    try:
        line = read_line(question)
    except EOFError as error:
        caller = sys._getframe(1)
        is_top_level = (caller.f_code.co_filename, caller.f_code.co_name) == (main.FILE, "<module>")
        if not is_top_level or not outline.is_final_pause(caller.f_lineno):
            attempts_left -= 1
            if not attempts_left:
                abort(with_callers(error))
            raise
        line = ""
    if question:
        sys.stdout.write(line + "\n")
        report.questions.append(f"{question}{line}\n".encode(errors="replace"))
    return line


def with_callers(error: BaseException) -> BaseException:
    """Extends the traceback of an error that the caller has caught, as if nothing had caught it."""
    from types import TracebackType

    frame = sys._getframe(1).f_back
    while frame:
        error.__traceback__ = TracebackType(error.__traceback__, frame, frame.f_lasti, frame.f_lineno)
        frame = frame.f_back
    return error


def run(
    code: "CodeType", is_classic: bool, head: str, variables: dict[bytes, bytes], body: bytes, pipes: list[int], stop_signal: int
) -> None:
    """Runs the call and exits. The pipes are the three standard streams, the report, and the traceback of a crash."""
    global has_input, abort
    pid, has_input = posix.getpid(), bool(body)
    *streams, reporting, tracing = pipes
    for target, descriptor in enumerate(streams):
        posix.dup2(descriptor, target)
        posix.close(descriptor)
    # These marks precede the report.
    calls.outside.announce_job = lambda is_start: posix.write(reporting, b"+" if is_start else b"-")
    faulthandler.enable(tracing)
    faulthandler.register(stop_signal, tracing, chain=True)
    sys.stdin = open_stream(0, encoding="utf-8", errors="replace", closefd=False)
    # A script that is stopped must not lose the lines that it has printed.
    sys.stdout = open_stream(1, "w", 1, "utf-8", "replace", closefd=False)
    vars(sys).update(__stdin__=sys.stdin, __stdout__=sys.stdout)
    vars(builtins)["input"] = ask
    interactive.install()
    for name, value in variables.items():
        if posix.environ.setdefault(name, value) is value:
            posix.putenv(name, value)
    if "numpy.random" in sys.modules:
        # Unlike `random`, it would repeat the parent's numbers in every call.
        sys.modules["numpy.random"].seed()

    def finish(error: "BaseException | None") -> None:
        if error is not None:
            report_failure(error)
        shut_down()
        report.has_copy = writes.is_copied
        # The script may have forked.
        if posix.getpid() == pid:
            data = marshal.dumps(tuple(vars(report).items()))
            while data:
                data = data[posix.write(reporting, data) :]
        posix._exit(0)

    abort = finish
    try:
        execute(code, is_classic, head, body)
    except BaseException as error:
        finish(error)
    finish(None)


def report_failure(error: BaseException) -> None:
    if isinstance(error, MemoryError):
        main.release_memory(error)
    from _bramble.failure import failed

    # The parent logs the traceback after the output that preceded it.
    calls.flush()
    sys.stderr = captured = io.StringIO()
    if is_trial:
        from _bramble.trial import import_failed

        report.response = import_failed(error)
    else:
        report.response = failed(error, vars(sys.modules.get("handler", sys)).get("handle"))
    report.traceback, sys.stderr = captured.getvalue().encode(errors="replace"), sys.__stderr__


def execute(code: "CodeType", is_classic: bool, head: str, body: bytes) -> None:
    report.is_script = not is_classic
    report.content_type = setting("content_type") if template == "python3" else ""
    if is_trial:
        from _bramble.trial import pass_if_request_is_used

        pass_if_request_is_used()
    try:
        handle = getattr(main.run(code, "" if is_classic else "__main__"), "handle", None)
        if callable(handle) and is_trial:
            posix._exit(0)
        if callable(handle) and not main.handle_is_subroutine:
            call_handler(handle, head, body)
        elif is_classic:
            raise Mistake("no-handler" if handle is None else "handler-not-callable")
    except SystemExit as error:
        if isinstance(error.code, int) and error.code:
            raise Mistake("exit-status", status=int(error.code)).with_traceback(error.__traceback__) from None
        if error.code is not None and error.code != 0:
            raise Mistake("exit-message", message=error.code).with_traceback(error.__traceback__) from None
        report.is_script = False
    if "threading" in sys.modules:
        # Waits for the script's threads, as the interpreter does before it exits.
        sys.modules["threading"]._shutdown()
    if not report.response and ("turtle" in sys.modules or "_bramble.pictures" in sys.modules):
        from _bramble.pictures import drawn

        if picture := drawn():
            report.response = f"200\ncontent-type: {picture[0]}", picture[1]
        report.rendered = calls.current.get().rendered


def call_handler(handle: "Any", head: str, body: bytes) -> None:
    from _bramble import handler

    report.is_script = False
    if template != "python3" or handler.wants_event(handle):
        report.has_handler = True
        report.response = handler.invoke(handle, head, body)
        return
    # The classic template reads all input before it calls the handler, and then prints the result.
    with open(0, "rb", closefd=False) as stream:
        stream.read()
    result = handle(handler.plain_body(body))
    if result is None:
        return
    if not isinstance(result, (str, int, float)):
        from _bramble.response import respond

        try:
            report.response = respond(result)
            return
        except Mistake:
            if hasattr(result, "__await__") or hasattr(result, "__next__"):
                raise
    print(result)


def shut_down() -> None:
    """Does what scripts rely on when the interpreter exits: runs `atexit` functions and flushes files that are still open."""
    if "atexit" in sys.modules:
        sys.modules["atexit"]._run_exitfuncs()
    calls.flush()
    flush_files()
    if writes.is_copied or "shelve" in sys.modules:
        # These are complete only once they are closed.
        for found in gc.get_objects():
            if type(found).__name__ in ("BZ2File", "DbfilenameShelf", "GzipFile", "LZMAFile", "Wave_write", "ZipFile"):
                try:
                    found.close()
                except Exception:
                    pass  # The interpreter would ignore this too.
        flush_files()


def flush_files() -> None:
    # This lists only the objects that the child has created, because the parent's are frozen.
    for found in gc.get_objects():
        if issubclass(type(found), (io.TextIOWrapper, io.BufferedWriter, io.BufferedRandom)):
            try:
                found.flush()
            except (OSError, ValueError):
                pass
