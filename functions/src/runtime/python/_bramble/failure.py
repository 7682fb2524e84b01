"""Builds the response to a call that has failed, and logs the details."""

import sys

from _bramble import TEXT, Mistake, folder, like_flask
from _bramble.main import FILE
from _bramble.texts import TEXTS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from types import FrameType, TracebackType

    from _bramble.calls import Log

    Place = tuple[str, int]

MAX_VALUE = 200
MAX_HEADER = 2048
# The explanations of a timeout that no loop has caused.
WITHOUT_LOOP = {"timeout": "timeout-waiting", "timeout-item": "timeout-waiting", "timeout-script": "timeout-script-waiting"}


def quoted(text: str) -> str:
    """Returns an ASCII JSON string. Importing `json` would take a megabyte."""
    data = text.encode("utf-16-be", "replace")
    units = (data[index] << 8 | data[index + 1] for index in range(0, len(data), 2))
    return '"' + "".join(chr(unit) if 32 <= unit < 127 and chr(unit) not in '"\\' else f"\\u{unit:04x}" for unit in units) + '"'


def translation(key: str, values: "dict[str, str]") -> str:
    """Returns the header line with which the editor translates an explanation, unless it would be too long."""
    arguments = ", ".join(f"{quoted(name)}: {quoted(value[:MAX_VALUE])}" for name, value in values.items())
    text = f'{{"id": {quoted(key)}, "args": {{{arguments}}}}}'
    return f"\nx-function-error-i18n: {text}" if len(text) <= MAX_HEADER else ""


def is_outage(error: BaseException) -> bool:
    """Returns whether the bramble has caused the error, so that no line is to blame."""
    return bool(vars(error).get("_is_outage"))


def error_type(error: BaseException) -> str:
    """Returns the header line that names the exception's class, if a header can hold the name."""
    name = "BrambleUnavailable" if is_outage(error) else type(error).__name__
    return f"\nx-function-error-type: {name}" if name.isascii() and name.isidentifier() and len(name) <= MAX_VALUE else ""


def explained(status: int, place: "Place | None", reason: "Mistake | str", log: "Log | None" = None) -> tuple[str, bytes]:
    """Returns a response with the reason and, if it is known, the line."""
    head = f"{status}\ncontent-type: {TEXT}\nx-function-failed: true"
    if isinstance(reason, Mistake):
        values = {name: str(value)[:MAX_VALUE] for name, value in reason.values.items()}
        head += translation(f"python.{reason.key}", values)
        reason = TEXTS[reason.key].format_map(values)
    if place:
        file, line = place[0].removeprefix(folder), place[1]
        head += f"\nx-function-error: {file}:{line}"
        reason = f"{file}, line {line}: {reason}"
    body = (reason + ("\n" if reason.endswith((".", "!", "?")) else ".\n")).encode(errors="replace")
    if log:
        log.write(2, body)
    return head, body


def is_own(frame: "FrameType") -> bool:
    return frame.f_code.co_filename.startswith(folder)


def is_relay(frame: "FrameType") -> bool:
    """Returns whether this is one of the runtime's wrappers, which must not affect an explanation."""
    return frame.f_code.co_name == "relay" and frame.f_code.co_filename.startswith("<")


def failed(error: BaseException, handle: object, is_logged: bool = True) -> tuple[str, bytes]:
    """Returns the response to an exception. With `is_logged`, also writes its traceback to standard error."""
    traces: list[TracebackType] = []
    trace = error.__traceback__
    while trace:
        if (traces or is_own(trace.tb_frame)) and not is_relay(trace.tb_frame):
            traces.append(trace)
        trace = trace.tb_next
    own = [trace for trace in traces if is_own(trace.tb_frame)]
    code = getattr(handle, "__code__", None)
    place: Place | None = (code.co_filename, code.co_firstlineno) if code and code.co_filename.startswith(folder) else (FILE, 1)
    if isinstance(error, SyntaxError) and str(error.filename).startswith(folder):
        place = str(error.filename), error.lineno or 1
    elif own:
        place = own[-1].tb_frame.f_code.co_filename, own[-1].tb_lineno or 1
    if isinstance(error, Mistake):
        response = explained(500, None if error.key == "unknown-template" else place, error)
        if is_logged:
            print(response[1].decode(), end="", file=sys.stderr)
        return response
    try:
        if is_logged:
            sys.__excepthook__(type(error), error.with_traceback(traces[0] if traces else None), traces[0] if traces else None)
        if not is_outage(error) and (from_worker := vars(error).get("_explanation")):
            head, body = explained(500, from_worker[0] or place, from_worker[1])
            return head + error_type(error), body
        if hasattr(error, "i18n"):
            # The module `bramble` explains its own errors.
            head, body = explained(500, None if is_outage(error) else place, str(error))
            return head + error_type(error) + (translation(*error.i18n) if error.i18n else ""), body
        from _bramble.explain import explain

        reason, line = explain(error, traces, handle)
        place = (place[0], line) if place and line else place
    except Exception:
        reason = Mistake("memory") if isinstance(error, MemoryError) else None
    # In Flask, a missing query parameter is the caller's mistake.
    origin = traces[-1].tb_frame if traces else None
    is_missing = origin and (origin.f_globals.get("__name__"), origin.f_code.co_name) == ("_bramble.request", "__missing__")
    head, body = explained(400 if like_flask and is_missing else 500, place, reason or original(error))
    return head + error_type(error), body


def original(error: BaseException) -> str:
    try:
        text = str(error.msg if isinstance(error, SyntaxError) else error)
    except Exception:
        text = ""
    # The author of `raise Exception("…")` has already chosen the words.
    if text and (type(error) in (Exception, RuntimeError) or type(error).__module__ == "bramble"):
        return text
    return f"{type(error).__name__}: {text}" if text else type(error).__name__


def is_in_while(file: str, line: int) -> bool:
    """Returns whether a line belongs to a `while` loop, judging by its indentation."""
    try:
        with open(file, "rb") as source:
            lines = source.readlines()[:line]
    except OSError:
        return False
    level = sys.maxsize
    for text in reversed(lines):
        code = text.lstrip()
        if code and not code.startswith((b"#", b")")) and len(text) - len(code) < level:
            if code.startswith((b"while ", b"while(")):
                return True
            level = len(text) - len(code)
    return False


def with_stack(status: int, reason: Mistake, cause: str, places: "list[Place]", log: "Log") -> tuple[str, bytes]:
    """Logs the lines that were running, given innermost first, and returns the response. `cause` is the head of `STOP`."""
    if reason.key in WITHOUT_LOOP and cause and (cause == "delayed" or not any(is_in_while(*place) for place in set(places))):
        reason = Mistake(WITHOUT_LOOP[reason.key], **reason.values)
    log.write(2, "".join(f'  File "{file}", line {line}\n' for file, line in reversed(places[:20])).encode(errors="replace"))
    return explained(status, places[0] if places else None, reason, log)


def stopped(thread: int, limit: str, cause: str, log: "Log") -> tuple[str, bytes]:
    """Returns the response to a handler that is taking too long."""
    frames = sys._current_frames()
    places: list[Place] = []
    # The thread may be waiting for another one, which is still importing the code.
    for frame in [frames.pop(thread, None), *frames.values()]:
        while frame:
            places += [(frame.f_code.co_filename, frame.f_lineno)] if is_own(frame) else []
            frame = frame.f_back
        if places:
            break
    is_item = getattr(sys.modules.get("_bramble.jobs"), "is_worker", False)
    return with_stack(504, Mistake("timeout-item" if is_item else "timeout", limit=limit), cause, places, log)


def interrupted(status: int, reason: Mistake, cause: str, trace: str, log: "Log") -> tuple[str, bytes]:
    """Returns the response to a child process that was stopped or has crashed. `trace` is the output of `faulthandler`."""
    places: list[Place] = []
    for thread in trace.split("\n\n"):
        for entry in thread.split(f'File "{folder}')[1:]:
            file, _, rest = entry.partition('", line ')
            if (line := rest.partition(" ")[0]).isdigit():
                places.append((folder + file.encode().decode("unicode_escape"), int(line)))
        if places:
            break
    return with_stack(status, reason, cause, places, log)
