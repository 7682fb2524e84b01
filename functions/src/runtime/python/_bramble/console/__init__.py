"""Runs handler.py once for the live console, as `python3 handler.py` would (docs/functions/console.md).

Text uses the standard streams. Pictures, pins, keys and clicks go through `events`, which is imported only if the program needs it.
"""

import io
import posix
import sys

from _bramble import ADAPTERS, Mistake, calls, folder, interactive, main, setting
from _bramble.console import terminal

# `signal` would import `enum`.
signal = __import__("_signal")
# The watchdog sends this signal shortly before it kills a program.
LAST_WARNING = signal.SIGURG


def run() -> None:
    """Runs the program, and lets the interpreter exit as usual, which closes its files and devices."""
    prepare()
    try:
        try:
            status = execute()
            if "threading" in sys.modules:
                sys.modules["threading"]._shutdown()
            if not status and "RPi._channel" in sys.modules:
                mention_outputs_left_on()
        finally:
            if "_bramble.console.events" in sys.modules:
                send_last_events()
    except KeyboardInterrupt:
        status = 128 + signal.SIGINT
    sys.exit(status)


def mention_outputs_left_on() -> None:
    """The original RPi.GPIO leaves them on, and some worksheets rely on that."""
    channels = getattr(sys.modules.get("RPi.GPIO"), "_channels", {})
    if names := [channel.name for channel in list(channels.values()) if channel.is_output and channel.level]:
        notify(Mistake("gpio-left-on", pin=names[0]))


def send_last_events() -> None:
    """A large picture can take longer than Stop allows, so the files come first, and the last warning abandons the picture."""
    signal.signal(LAST_WARNING, signal.SIG_DFL)
    flush_files()
    signal.signal(LAST_WARNING, signal.default_int_handler)
    try:
        if "turtle._window" in sys.modules:
            sys.modules["turtle._window"].window.show()
        sys.modules["_bramble.console.events"].close()
    finally:
        signal.signal(LAST_WARNING, signal.SIG_DFL)


def flush_files() -> None:
    """Flushes all open files, except pipes and sockets, which could block."""
    import gc

    for found in gc.get_objects():
        if issubclass(type(found), (io.TextIOWrapper, io.BufferedWriter, io.BufferedRandom)):
            try:
                if found.seekable():
                    found.flush()
            except Exception:
                pass  # It is closed, or the signal has interrupted a write to it.


def flush_and_die(*_signal: object) -> None:
    """Ends a program that has ignored Stop. If it continued until the watchdog kills it, it could leave half a write."""
    try:
        flush_files()
    finally:
        posix.kill(posix.getpid(), signal.SIGKILL)


def prepare() -> None:
    signal.signal(signal.SIGINT, signal.default_int_handler)
    signal.signal(LAST_WARNING, flush_and_die)
    interactive.install()
    terminal.install()
    ADAPTERS.update(curses="_bramble.console.full_screen", getpass="_bramble.console.passwords")
    # A run has no time limit to pause.
    calls.outside.announce_job = lambda is_start: None
    # Otherwise matplotlib would warn about the read-only home folder, and list the fonts again on every run.
    posix.environ.setdefault(b"MPLCONFIGDIR", posix.environ.get(b"TMPDIR", b"/tmp") + b"/.matplotlib")
    if (arguments := setting("BRAMBLE_CONSOLE_ARGS")) not in ("", "[]"):
        import json

        sys.argv += json.loads(arguments)


def execute() -> "str | int | None":
    """Returns the argument for `sys.exit`."""
    try:
        code = main.compile_file()
        main.arrange_files()
        module = main.run(code, "__main__")
        if "turtle._window" in sys.modules:
            # In Thonny and IDLE, keys and timers work without `mainloop()`.
            sys.modules["turtle._window"].window.mainloop()
    except SystemExit as error:
        return error.code
    except KeyboardInterrupt:
        raise
    except BaseException as error:
        if type(error) is getattr(sys.modules.get("turtle"), "Terminator", None):
            return 0
        report(error)
        return 1
    if "handle" in vars(module) or any(hasattr(constant, "co_name") for constant in code.co_consts):
        from _bramble.outline import console_hint

        if hint := console_hint(callable(vars(module).get("handle"))):
            notify(hint)
    return 0


def notify(notice: Mistake) -> None:
    from _bramble.texts import TEXTS

    print("Note:", TEXTS[notice.key].format_map(notice.values), file=sys.stderr)


def report(error: BaseException) -> None:
    if isinstance(error, MemoryError):
        main.release_memory(error)
    from _bramble.console import events
    from _bramble.failure import failed, is_outage

    if passwords := sys.modules.get("_bramble.console.passwords"):
        passwords.remove_from(error)
    head, body = failed(error, None, is_logged=False)
    if type(error) is Mistake or is_outage(error):
        sys.stderr.write(body.decode())
    else:
        print_traceback(error)
    events.publish("failure", lambda: [failure_event(head, body)])


def failure_event(head: str, body: bytes) -> dict[str, object]:
    headers = dict(line.partition(": ")[::2] for line in head.split("\n")[1:])
    return {"type": "failure", "headers": headers, "body": body.decode()[:10_000]}


def print_traceback(error: BaseException) -> None:
    """Prints only the frames of the function's own files."""
    import traceback

    frames = [frame for frame in traceback.extract_tb(error.__traceback__) if frame.filename.startswith(folder)]
    lines = ["Traceback (most recent call last):\n", *traceback.format_list(frames[-20:])] if frames else []
    lines += [f"Error: {error}\n"] if isinstance(error, Mistake) else traceback.format_exception_only(type(error), error)
    sys.stderr.write("".join(lines).replace(folder, ""))
