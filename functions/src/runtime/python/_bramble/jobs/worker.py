"""Runs chunks. The watchdog gives them an interpreter of their own, so they cannot hold up or stop other calls."""

import sys

from _bramble import folder, jobs, main
from _bramble.jobs.task import unpack
from _bramble.jobs.values import encoder, parse, plain

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any


def respond(head: str, body: bytes) -> tuple[str, bytes]:
    jobs.is_worker = True
    main.package()
    return "200\ncontent-type: application/json", run(body, head.partition("\nx-bramble-job: ")[2].partition("\n")[0])


def run(body: bytes, job: str) -> bytes:
    chunk = parse(body)
    function = unpack(chunk["task"], job)
    results: list[object] = []
    errors = {}
    for position, (arguments, keywords) in enumerate(chunk["calls"]):
        try:
            results.append(plain(function(*arguments, **keywords)))
        except (Exception, SystemExit) as error:
            results.append(None)
            errors[position] = described(error, function, arguments)
    return encoder.encode({"results": results, "errors": errors}).encode()


def described(error: BaseException, function: "Any", arguments: list[object]) -> dict[str, object]:
    from _bramble.failure import is_own, original

    code = getattr(function, "__code__", None)
    file, line = (code.co_filename, code.co_firstlineno) if code else ("", 0)
    trace = error.__traceback__
    while trace:
        if is_own(trace.tb_frame):
            file, line = trace.tb_frame.f_code.co_filename, trace.tb_lineno
        trace = trace.tb_next
    built_in = vars(sys.modules["builtins"])
    return {
        "kinds": [kind.__name__ for kind in type(error).__mro__ if built_in.get(kind.__name__) is kind],
        "reason": original(error)[:1000],
        "item": ", ".join(map(repr, arguments))[:60],
        "place": [file.removeprefix(folder), line] if file.startswith(folder) else None,
    }
