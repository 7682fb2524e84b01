"""Runs chunks. The watchdog gives each job interpreters of its own, so it starts clean and cannot hold up or stop other calls."""

import _thread
import functools
import sys
from time import monotonic

from _bramble import interactive, jobs, main
from _bramble.jobs import settings, task, values
from _bramble.jobs.shared import Shared

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

# The runtime's threads have small stacks. If the caller has changed the recursion limit, a chunk gets one as large as a script's.
LARGE_STACK_BYTES = 8 << 20
# A worker asks for a batch of chunks (node/src/jobs/batches.rs) if they take less than this on average.
QUICK_SECONDS = 0.1
# At either limit, it hands back the rest of a batch.
BATCH_SECONDS = 0.5
BATCH_BYTES = 64 << 10


def respond(head: str, body: bytes) -> tuple[str, bytes]:
    if not jobs.is_worker:
        jobs.is_worker = True
        main.package()
        interactive.install()
    job = head.partition("\nx-bramble-job: ")[2].partition("\n")[0]
    chunks, output, count = body.split(b"\n"), b"", 0
    began = monotonic()
    for chunk in map(values.parse, chunks):
        response = response_to(chunk, job)
        encoded, seconds, count = values.encode(response), monotonic() - began, count + 1
        output += b"%d %b\n" % (seconds * 1000, encoded) if len(chunks) > 1 else encoded
        has_stopped = chunk.get("stops") and response.get("errors")
        if seconds >= BATCH_SECONDS or len(output) >= BATCH_BYTES or has_stopped:
            break
    wants_batch = seconds < QUICK_SECONDS * count and len(encoded) < BATCH_BYTES and not has_stopped
    return "200\ncontent-type: application/json" + ("; next=batch" if wants_batch else ""), output


def response_to(chunk: "dict[str, Any]", job: str) -> "dict[str, Any]":
    task.check_version(chunk["task"])
    if not chunk["exact"]:
        # The previous release can ask for plain JSON values.
        response = {"declined": "the program's own Pi has not been updated yet"}
    else:
        response = with_large_stack(lambda: serve(chunk, job)) if "recursion" in chunk["settings"] else serve(chunk, job)
    return {**response, "receipt": chunk["token"]}


def serve(chunk: "dict[str, Any]", job: str) -> "dict[str, Any]":
    try:
        # Importing the function's files may both read and change the settings.
        settings.apply(chunk["settings"])
        function, program = load(chunk["program"], job)
        if isinstance(function, BaseException):
            raise function.with_traceback(None)
        shared, calls = read_items(chunk, program, restores_modules=True)
        settings.apply(chunk["settings"])
    except (Exception, SystemExit) as error:
        from _bramble.failure import original

        return {"declined": original(error)[:300]}
    response = {} if settings.reason_to_decline() else run(function, shared, calls, chunk["stops"])
    return {"declined": reason} if (reason := settings.reason_to_decline()) else response


@functools.lru_cache(1)
def load(program: str, _job: str) -> "tuple[Any, Shared]":
    """Returns the function and its objects. An error takes the function's place, so that it is cached too."""
    shared = Shared()
    try:
        function, objects = task.unpack(program, restores_modules=True)
    except (Exception, SystemExit) as error:
        return error, shared
    shared.add("", objects, tracks_data=True)
    # A file that sets a seed when it is imported would give every worker the same numbers.
    for name in sys.modules.keys() & {"random", "numpy.random"}:
        sys.modules[name].seed()
    return function, shared


def read_items(chunk: "dict[str, Any]", program: Shared, restores_modules: bool) -> "tuple[Shared, list[Any]]":
    """Returns the chunk's objects, and the arguments and keywords of each call."""
    shared, calls = Shared(program), []
    for position, item in enumerate(chunk["items"]):
        (arguments, keywords), objects = values.unpickled(item, shared, restores_modules)
        if objects:
            shared.add(position, objects, tracks_data=True)
        calls.append((arguments, keywords or {}))
    return shared, calls


def run(function: "Any", shared: Shared, calls: "list[Any]", stops: bool) -> "dict[str, Any]":
    """Makes the calls. With `stops`, the first error ends the chunk and is explained."""
    results: list[object] = []
    errors = {}
    for position, (arguments, keywords) in enumerate(calls):
        try:
            result = function(*arguments, **keywords)
            results.append(values.packed_result(result, shared))
        except (Exception, SystemExit) as error:
            from _bramble.jobs.errors import describe

            results.append(None)
            errors[position] = describe(error, function, arguments, shared, explains=stops)
            if stops:
                break
    return {"results": results, "errors": errors}


def with_large_stack(action: "Callable[[], dict[str, Any]]") -> "dict[str, Any]":
    from concurrent.futures import ThreadPoolExecutor

    with ThreadPoolExecutor(1) as pool:
        usual = _thread.stack_size(LARGE_STACK_BYTES)
        try:
            future = pool.submit(action)
        finally:
            _thread.stack_size(usual)
        return future.result()
