"""Runs handler.py for one of a task's checks (docs/teaching/tasks.md).

The controller compares the output. Assertions run here, after the program, and count only if their proof is sent back.
"""

import _socket
import builtins
import functools
import json
import posix
import sys

from _bramble import Mistake, calls, console, main, setting
from _bramble.check import clock, dialogue, example, store

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from types import CodeType
    from typing import Any, NoReturn

# `signal` would import `enum`.
signal = __import__("_signal")

MAX_CPU_S = 10
# The exit code after that time, which the controller knows.
OUT_OF_TIME = 124
HARDWARE = ("/dev/gpio", "/dev/i2c", "/dev/spi")

read_line = input
# A program that retries after every error would ask for input until it is stopped. It may find none this many times.
MAX_ATTEMPTS = 100
# How much had been printed at each of those attempts.
attempts: list[int] = []
# The call stacks at which `input` has read a line. It is unset if the check has assertions, which may allow endless questions.
readers: "set[frozenset[tuple[CodeType, int]]] | None" = None
# Whether the input last ran out at one of them.
is_looping = False
# Ends the program and judges it. It is unset once the program has ended.
finish: "Callable[[], NoReturn] | None" = None
# Whether the program is compared with the model answer.
is_example = False
# The program may replace built-in functions, but neither the assertions nor this module must notice.
live_builtins = vars(builtins)
original_builtins = live_builtins.copy()


def call_stack() -> "frozenset[tuple[CodeType, int]]":
    stack, frame = set(), sys._getframe(1).f_back
    while frame:
        stack.add((frame.f_code, frame.f_lasti))
        frame = frame.f_back
    return frozenset(stack)


def positions(stack: "frozenset[tuple[CodeType, int]]") -> "set[object]":
    """Finds the calls in the source code, because Python compiles the condition of a loop twice."""
    return {(code, list(code.co_positions())[offset // 2]) for code, offset in stack}


def ask(prompt: object = "", /) -> str:
    """Replaces `input`. It leaves out its prompt, except for an example, whose results may be in one."""
    global is_looping
    if is_example:
        dialogue.show_prompt(str(prompt))
    try:
        line = read_line()
    except EOFError:
        from _bramble.outline import is_final_pause

        caller = sys._getframe(1)
        if (caller.f_code.co_filename, caller.f_code.co_name) == (main.FILE, "<module>") and is_final_pause(caller.f_lineno):
            return ""
        attempts.append(len(dialogue.printed))
        is_looping = readers is not None and positions(call_stack()) in map(positions, readers)
        # Without a question, the program may be reading to the end on purpose.
        if prompt:
            dialogue.end = attempts[0]
        # Such a program is waiting for its buttons, and an exception would make it clean up its pins.
        is_waiting = getattr(sys.modules.get("_bramble.check.loops"), "has_callbacks", False)
        if is_waiting or len(attempts) >= MAX_ATTEMPTS:
            if is_looping and not is_waiting:
                abort(Mistake("check-input-loop"))
            if finish:
                dialogue.cut(attempts[0])
                finish()
            abort(Mistake("check-no-input"))
        raise
    if readers is not None:
        readers.add(call_stack())
    return line


def guard_hardware(event: str, arguments: "tuple[Any, ...]") -> None:
    if (event == "open" and str(arguments[0]).startswith(HARDWARE)) or (event == "import" and arguments[0] == "gpiod"):
        abort(Mistake("check-hardware"))


def send(event: "dict[str, object]") -> None:
    connection = _socket.socket(_socket.AF_UNIX)
    connection.connect(setting("BRAMBLE_CONSOLE"))
    connection.sendall(json.dumps(event).encode() + b"\n")
    connection.close()


def end_dialogue() -> None:
    """Tells the controller, once, which parts of the output to ignore."""
    global finish
    calls.flush()
    if finish and is_example:
        send({"type": "dialogue", "prompts": dialogue.prompts, "end": dialogue.end, "reads": dialogue.reads})
        send(example.event())
    elif finish and (dialogue.prompts or dialogue.end is not None):
        send({"type": "dialogue", "prompts": dialogue.prompts, "end": dialogue.end})
    finish = None


def fail(response: tuple[str, bytes], status: int = 1) -> "NoReturn":
    """Sends an explanation and exits, without raising anything that the program could catch."""
    end_dialogue()
    send(console.failure_event(*response))
    posix._exit(status)


def abort(reason: "Mistake | str", status: int = 1) -> "NoReturn":
    """Ends the check. The explanation names the program's current line, if it is running."""
    live_builtins.update(original_builtins)
    from _bramble.failure import explained, is_own

    frame = sys._getframe().f_back
    while frame and not is_own(frame):
        frame = frame.f_back
    fail(explained(500, (frame.f_code.co_filename, frame.f_lineno) if frame else None, reason), status)


def crash(error: BaseException, handle: object = None) -> "NoReturn":
    """Ends the check after an error in the program."""
    live_builtins.update(original_builtins)
    if isinstance(error, MemoryError):
        main.release_memory(error)
    from _bramble.failure import failed

    if isinstance(error, EOFError) and attempts:
        mistake = Mistake("check-input-loop") if is_looping else Mistake("check-no-input")
        error = mistake.with_traceback(error.__traceback__)
    fail(failed(error, handle, is_logged=False))


def forward_map() -> None:
    """Lets assertions replace `bramble.map`, even if the program has imported it by name."""
    module = vars(__import__("bramble"))
    original, is_forwarding = module["map"], False

    @functools.wraps(original)
    def relay(*arguments: object, **options: object) -> object:
        nonlocal is_forwarding
        # The replacement may call the function that it has replaced.
        if is_forwarding or module["map"] is relay or sys._getframe(1).f_code.co_filename == clock.ASSERTIONS_FILE:
            return original(*arguments, **options)
        is_forwarding = True
        try:
            return module["map"](*arguments, **options)
        finally:
            is_forwarding = False

    module["map"] = relay


def prepare() -> "dict[str, str] | None":
    """Returns the assertions and their proof, if the check has any."""
    global is_example
    path = posix.environ.pop(b"BRAMBLE_CONSOLE_CHECK")
    with open(path, "rb") as file:
        settings = json.load(file) or {}
    posix.unlink(path)
    if is_example := "draw" in settings:
        example.install(settings["draw"])
    console.prepare()
    clock.install()
    store.install()
    dialogue.install()
    forward_map()
    live_builtins["input"] = ask
    original_builtins.update(live_builtins)
    sys.addaudithook(guard_hardware)
    # Processor time does not depend on how many other pupils are checking.
    signal.signal(signal.SIGPROF, lambda *_: abort(Mistake("timeout", limit=f"{MAX_CPU_S} s"), OUT_OF_TIME))
    signal.setitimer(signal.ITIMER_PROF, MAX_CPU_S)
    return settings if "python" in settings else None


def execute() -> None:
    try:
        code = main.compile_file()
        main.arrange_files()
        main.run(code, "__main__")
    except SystemExit as error:
        if error.code is not None and error.code != 0:
            is_status = isinstance(error.code, int)
            mistake = Mistake("exit-status", status=error.code) if is_status else Mistake("exit-message", message=error.code)
            crash(mistake.with_traceback(error.__traceback__))
    except BaseException as error:
        if is_looping or not (isinstance(error, EOFError) and attempts):
            crash(error)
        dialogue.cut(attempts[-1])


def run() -> None:
    """Runs the program and then the assertions."""
    global finish, readers
    assertions = prepare()
    readers = None if assertions else set()
    test = None
    if assertions:
        from _bramble.check.assertions import prepared

        test = prepared(assertions["python"])

    def conclude() -> "NoReturn":
        live_builtins.update(original_builtins)
        end_dialogue()
        if assertions and test:
            clock.restart(lambda: abort(Mistake("check-endless")))
            dialogue.Output(is_passed_on=False).install()
            test()
            send({"type": "checked", "proof": assertions["proof"]})
        posix._exit(0)

    def conclude_endless() -> None:
        example.is_endless = True
        if loops := sys.modules.get("_bramble.check.loops"):
            loops.examine(conclude)
        else:
            conclude()

    finish = conclude
    clock.restart(conclude_endless)
    execute()
    if clock.examiner:
        clock.pause()
    # Without assertions, the interpreter exits as usual.
    if assertions:
        for thread in clock.other_threads():
            thread.join()
        conclude()
    end_dialogue()
