# Answers the calls of a function whose code is Python.
#
# The watchdog sends calls over the socket that is standard input (watchdog/src/mode/source/frame.rs). Threads answer them: one
# waits for the next call while others work. Only modules that are part of the interpreter are imported, and what few calls need
# (explain.py, bramble.py, json) is compiled when it is needed: a replica at rest fits into 12 MiB.

import _contextvars
import _thread
import faulthandler
import posix
import sys

from _bramble import compiled, folder

LOAD, CALL, STOP, ASK = 0, 1, 2, 3
FREE, ANSWER = 0, 1
TEXT = "text/plain; charset=utf-8"

# Most calls at a time. While there are as many, none is read; the watchdog knows what to do then.
MOST = 100

inbox, outbox = open(posix.dup(0), "rb"), open(posix.dup(0), "wb")
# If Python itself crashes, or has to be ended while it does not listen, the watchdog reads here where it was.
faulthandler.enable(outbox)
# `input()` and programs that the function starts find an empty standard input.
posix.dup2(posix.open("/dev/null", posix.O_RDWR), 0)
# What is printed goes to the log at once, line by line.
sys.stdout.reconfigure(line_buffering=True)
# A loop without end leaves other calls a turn every millisecond.
sys.setswitchinterval(0.001)
sys.argv = [folder + "handler.py"]
# Enough for a thousand calls within each other. The usual 8 MiB of each thread would count against the memory limit of a process.
_thread.stack_size(1 << 20)

reading, loading, sending = _thread.allocate_lock(), _thread.allocate_lock(), _thread.allocate_lock()
waiting = set()  # threads that wait for a call
working = {}  # the thread of each call under way


class Wrong(Exception):
    """A mistake that no line raises, such as an answer that cannot be sent."""


class Headers(dict):
    """Headers by name, whatever its case."""

    def __getitem__(self, name):
        return dict.__getitem__(self, name.title())

    def __contains__(self, name):
        return dict.__contains__(self, name.title())

    def get(self, name, default=None):
        return dict.get(self, name.title(), default)


class Query(dict):
    """The first value of each name, with what Flask offers in OpenFaaS's template."""

    def __init__(self, text):
        pairs = (pair.replace("+", " ").partition("=") for pair in text.split("&"))
        self.pairs = [(decoded(name), decoded(value)) for name, _, value in pairs if name]
        for name, value in self.pairs:
            self.setdefault(name, value)

    def get(self, name, default=None, type=None):
        try:
            return type(self[name]) if type else self[name]
        except (KeyError, ValueError, TypeError):
            return default

    def getlist(self, name, type=str):
        found = []
        for other, value in self.pairs:
            try:
                found += [type(value)] if other == name else []
            except (ValueError, TypeError):
                pass
        return found

    def to_dict(self, flat=True):
        return dict(self) if flat else {name: self.getlist(name) for name in self}


class Event:
    """What was sent."""

    def __init__(self, head, body):
        self.method, target, *lines = head.split("\n")
        path, _, query = target.partition("?")
        self.body = body
        self.path = decoded(path)
        self.query = Query(query)
        self.headers = Headers()
        for line in lines:
            name, _, value = line.partition(": ")
            known = self.headers.get(name)
            self.headers[name.title()] = value if known is None else known + ", " + value


class Context:
    """Where it runs."""

    hostname = posix.uname().nodename


def decoded(text):
    first, *rest = text.encode("latin-1").split(b"%")
    for part in rest:
        try:
            first += bytes.fromhex(part[:2].decode()) + part[2:]
        except ValueError:
            first += b"%" + part
    return first.decode(errors="replace")


def send(kind, call, head="", body=b""):
    head = head.encode()
    sizes = (kind, call, len(head), len(body))
    with sending:
        outbox.write(b"".join(size.to_bytes(4, sys.byteorder) for size in sizes) + head)
        # Apart, as there may be no room for a copy of it.
        outbox.write(body)
        outbox.flush()


def receive():
    sizes = inbox.read(16)
    if len(sizes) < 16:
        posix._exit(0)  # The watchdog has ended.
    kind, call, head, body = memoryview(sizes).cast("I")
    return kind, call, inbox.read(head).decode("latin-1"), inbox.read(body)


def serve(stays=False):
    while stays or len(waiting) < 3:
        thread = _thread.get_ident()
        waiting.add(thread)
        with reading:
            kind, call, head, body = receive()
            waiting.discard(thread)
            if kind == STOP:
                stop(call, body.decode())
            if kind == ASK:
                send(FREE, 0)
            if kind in (STOP, ASK):
                continue
            working[call] = thread
            if not waiting and len(working) < MOST:
                try:
                    _thread.start_new_thread(serve, ())
                except RuntimeError:
                    pass  # There is no room for more threads: this one reads again when it is done.
        answer = _contextvars.Context().run(work, kind, head, body)
        # None where the call took too long, and was answered by `stop`.
        if working.pop(call, None):
            send(ANSWER, call, *answer)


def work(kind, head, body):
    handle = None
    try:
        handle = load()
        if kind == LOAD:
            return ()
        if values(handle) < 2:
            result = handle(body.decode(errors="replace"))
        else:
            result = handle(Event(head, body), Context)
        sys.stdout.flush()
        return answered(result)
    except BaseException as error:
        if kind == LOAD:
            return ()  # The first call tries again, and tells.
        return failed(error, handle)


def load():
    with loading:
        handler = sys.modules.get("handler") or imported()
    handle = getattr(handler, "handle", None)
    if not callable(handle):
        raise Wrong("the function `handle` is missing. Define it as `def handle(event, context):`")
    return handle


def imported():
    """The handler, which is in a package as in OpenFaaS's templates: `from . import dice` works beside `import dice`."""
    # The function's own module of that name goes first.
    name = "_function" if {"function", "function.py"}.intersection(posix.listdir(folder)) else "function"
    sys.modules.setdefault(name, type(sys)(name)).__path__ = [folder[:-1]]
    handler = type(sys)("handler")
    handler.__package__, handler.__file__ = name, folder + "handler.py"
    sys.modules["handler"] = sys.modules[name + ".handler"] = handler
    try:
        with open(handler.__file__, "rb") as code:
            exec(compile(code.read(), handler.__file__, "exec"), handler.__dict__)
    except BaseException:
        del sys.modules["handler"]
        raise
    return handler


def values(handle):
    """How many values it takes."""
    while hasattr(handle, "__wrapped__"):
        handle = handle.__wrapped__
    code = getattr(handle, "__code__", None)
    return 2 if code is None or code.co_flags & 4 else code.co_argcount


def answered(result):
    """The answer's head and body, from what `handle` returned."""
    status, headers = 200, {}
    if isinstance(result, tuple) and 1 < len(result) < 4:
        result, status, headers = (*result, {})[:3]
    elif isinstance(result, dict) and ("statusCode" in result or "body" in result):
        status, headers = result.get("statusCode", 200), result.get("headers") or {}
        result = result.get("body")
    kind = TEXT
    if result is None:
        body = b""
    elif isinstance(result, (bytes, bytearray)):
        kind, body = "application/octet-stream", bytes(result)
    elif isinstance(result, (dict, list)):
        import json

        try:
            kind, body = "application/json", json.dumps(result, ensure_ascii=False).encode(errors="replace")
        except (TypeError, ValueError) as error:
            raise Wrong(f"the response cannot be converted to JSON: {error}. Use `str()` to turn a value into a string")
    elif isinstance(result, (str, int, float)):
        body = str(result).encode(errors="replace")
        if body[:20].lstrip().lower().startswith((b"<!doctype html", b"<html")):
            kind = "text/html; charset=utf-8"
    else:
        kind = type(result).__name__
        cure = "write `def` without `async`" if kind == "coroutine" else "return a string, bytes, a dictionary or a list"
        raise Wrong(f"`handle` returned a value of type `{kind}`, which cannot be sent: {cure}")
    pairs = list(headers.items() if isinstance(headers, dict) else headers)
    if not any(str(name).lower() == "content-type" for name, _ in pairs):
        pairs.append(("content-type", kind))
    lines = [str(status), *(f"{name}: {value}" for name, value in pairs)]
    if any("\n" in line or "\r" in line for line in lines):
        raise Wrong("a response header contains a line break")
    return "\n".join(lines), body


def own(frame):
    """The innermost frame that runs the function's own code."""
    while frame and not frame.f_code.co_filename.startswith(folder):
        frame = frame.f_back
    return frame


def failure(status, file, line, sentence):
    """An answer that says what failed and, where that is known, in which line."""
    head = f"{status}\ncontent-type: {TEXT}"
    if file:
        file = file[len(folder) :]
        head += f"\nx-function-error: {file}:{line}"
        sentence = f"{file}, line {line}: {sentence}"
    end = "\n" if sentence.endswith((".", "!", "?")) else ".\n"
    return head, (sentence + end).encode(errors="replace")


def failed(error, handle):
    """The answer of a call that failed. The log gets the whole story."""
    traces, trace = [], error.__traceback__
    while trace:
        if traces or trace.tb_frame.f_code.co_filename.startswith(folder):
            traces.append(trace)
        trace = trace.tb_next
    code = getattr(handle, "__code__", None)
    frame, file, line = None, folder + "handler.py", code.co_firstlineno if code else 1
    for trace in traces:
        if trace.tb_frame.f_code.co_filename.startswith(folder):
            frame, file, line = trace.tb_frame, trace.tb_frame.f_code.co_filename, trace.tb_lineno
    if isinstance(error, SyntaxError) and str(error.filename).startswith(folder):
        file, line = error.filename, error.lineno
    try:
        if isinstance(error, MemoryError):
            # What the code still holds would leave no room for the explanation.
            for trace in traces:
                trace.tb_frame.clear()
        sys.stdout.flush()
        if isinstance(error, Wrong):
            sentence = str(error)
            print(sentence, file=sys.stderr)
        else:
            sys.__excepthook__(type(error), error.with_traceback(traces[0] if traces else None), None)
            if "explain" not in globals():
                exec(compiled("_bramble.explain"), globals())
            sentence = explain(error, frame)
    except Exception:
        sentence = f"{type(error).__name__}: {error}"
    return failure(500, file, line, sentence)


def stop(call, limit):
    """Answers a call that takes too long. The watchdog ends this interpreter then, as soon as its other calls are answered."""
    thread = working.pop(call, None)
    if not thread:
        return
    frames = sys._current_frames()
    # It may wait for another thread, which still imports the code.
    found = [own(frames.pop(thread, None)), *map(own, frames.values())]
    frame = next(filter(None, found), None)
    file, line = (frame.f_code.co_filename, frame.f_lineno) if frame else (None, 0)
    sentence = f"this was still running after {limit} and was stopped. Check for an infinite loop."
    send(ANSWER, call, *failure(504, file, line, sentence))
    trace = ""
    while frame:
        trace = f'\n  File "{frame.f_code.co_filename}", line {frame.f_lineno}, in {frame.f_code.co_name}{trace}'
        frame = own(frame.f_back)
    print(f"Stopped after {limit}:{trace}", file=sys.stderr)
