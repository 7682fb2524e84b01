"""Serves a handler. One thread waits for the next call while the others work."""

import _thread
import sys

from _bramble import Mistake, calls, main
from _bramble.channel import ANSWER, ASK, FREE, ITEM, JOB, LOAD, STOP, TRIAL, receive, send

TYPE_CHECKING = False
if TYPE_CHECKING:
    from types import CodeType, ModuleType
    from typing import Any

# The maximum number of concurrent calls. At this limit no message is read, so the watchdog starts another interpreter.
MAX_CALLS = 100

start_thread = _thread.start_new_thread
reading, loading = _thread.allocate_lock(), _thread.allocate_lock()
waiting: set[int] = set()
# The thread and the log of each call in progress.
working: dict[int, tuple[int, calls.Log]] = {}
code: "CodeType | None" = None
module: "ModuleType | None" = None


def serve(compiled: "CodeType | None") -> None:
    global code
    code = compiled
    calls.install()
    # An infinite loop gives other calls a turn every millisecond.
    sys.setswitchinterval(0.001)
    # Enough for a thousand nested calls. The usual 8 MiB per thread would count towards the process's memory limit.
    _thread.stack_size(1 << 20)
    take_calls(stays=True)


def take_calls(stays: bool = False) -> None:
    thread = _thread.get_ident()
    while stays or len(waiting) < 3:
        waiting.add(thread)
        with reading:
            kind, number, head, body = receive()
            waiting.discard(thread)
            if kind == STOP:
                stop(number, body.decode(), head)
            if kind == ASK:
                send(FREE, 0)
            if kind in (STOP, ASK):
                continue
            log = calls.Log(head)
            working[number] = thread, log
            if not waiting and len(working) < MAX_CALLS:
                try:
                    start_thread(take_calls, ())
                except RuntimeError:
                    pass  # There is no room for another thread. This one reads again when it has finished.
        response = calls.Context().run(work, kind, number, head, body, log)
        # `stop` has already responded if the call took too long.
        if working.pop(number, None):
            log.end()
            send(ANSWER, number, *response)
        del body, response


def work(kind: int, number: int, head: str, body: bytes, log: calls.Log) -> tuple[str, bytes]:
    announce_job = None if kind == LOAD else lambda is_start: send(JOB, number, "", b"+" if is_start else b"-")
    handle, call = None, calls.Call(log, head, announce_job)
    try:
        if ITEM in head:
            from _bramble.jobs.worker import respond

            calls.current.set(call)
            return respond(head, body)
        # The module outlives this call, so it must not see the request's variables.
        calls.current.set(calls.Call(log, "", announce_job))
        if kind == LOAD:
            prepare()
            return "", b""
        handle = load()
        from _bramble.handler import invoke

        calls.current.set(call)
        return invoke(handle, head, body)
    except BaseException as error:
        if kind == LOAD and head != TRIAL:
            return "", b""  # The first call tries again and reports the error.
        if isinstance(error, MemoryError):
            # Free the handler's local variables, so that there is enough memory to explain the error.
            trace = error.__traceback__
            while trace := trace and trace.tb_next:
                trace.tb_frame.clear()
        try:
            from _bramble.failure import failed

            log.finish_lines()
            if kind == LOAD:
                from _bramble.trial import import_failed

                return import_failed(error)
            return failed(error, handle)
        except Exception:
            return "500\nx-function-failed: true", f"{type(error).__name__}\n".encode()
    finally:
        call.head = ""
        calls.flush()


def prepare() -> None:
    """Imports the handler, unless that could run a program."""
    if code is None:
        main.compile_file()
    elif not main.may_be_program():
        load()


def load() -> "Any":
    global module
    with loading:
        module = module or main.run(code or main.compile_file())
    handle = getattr(module, "handle", None)
    if not callable(handle):
        raise Mistake("no-handler" if handle is None else "handler-not-callable")
    return handle


def stop(number: int, limit: str, cause: str) -> None:
    """Responds to a call that takes too long. The watchdog stops this interpreter once its other calls have finished."""
    if found := working.pop(number, None):
        from _bramble.failure import stopped

        thread, log = found
        response = stopped(thread, limit, cause, log)
        log.end()
        send(ANSWER, number, *response)
