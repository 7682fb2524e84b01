"""`bramble.map`: splits the items into chunks, and turns the responses into results and exceptions."""

import builtins
import functools
import itertools
import os

from _bramble import Mistake, jobs
from _bramble.jobs import connection, explained, task, worker
from _bramble.jobs.connection import bramble
from _bramble.jobs.values import encoder, parse, plain

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Generator, Iterator
    from typing import Any

# These exceptions need special arguments, or have a meaning for the interpreter. Their base classes are used instead.
SPECIAL = ("Unicode", "Stop", "Base", "Exception", "Runtime", "System", "Memory", "Syntax", "object")


def check_count(name: str, value: object) -> None:
    if type(value) is not int or value < 1:
        raise explained(ValueError, Mistake("map-option", name=name))


def chunk(packed: str, calls: object) -> bytes:
    return encoder.encode({"task": packed, "calls": calls}).encode()


def run(chunks: "Iterator[bytes]", nodes: "int | None", total: "int | None") -> "Generator[Any, None, None]":
    if jobs.is_worker or "Http_X_Bramble_Job" in os.environ:
        job = os.urandom(8).hex()
        return ({"index": index, "status": 200, "result": parse(worker.run(body, job))} for index, body in enumerate(chunks))
    return connection.run(chunks, nodes, total)


@functools.cache
def error_class(name: str) -> type[Exception]:
    """Returns a `bramble.Error` that is also the built-in exception `name`."""
    return type(name, (bramble.Error, getattr(builtins, name)), {"__str__": lambda self: self.message, "__module__": "builtins"})


def outcome(line: "Any", position: int, index: int) -> object:
    """Returns the result or the exception of item `index`, which has this position in the chunk of `line`."""
    failure = line["result"]["errors"].get(str(position)) if line["status"] == 200 else {"reason": str(line["result"]).strip()}
    if not failure:
        return line["result"]["results"][position]
    place, reason = failure.get("place"), failure["reason"]
    if place:
        mistake = Mistake("map-item-failed-at", index=index, item=failure["item"], file=place[0], line=place[1], reason=reason)
    else:
        mistake = Mistake("map-item-failed", index=index, reason=reason)
    kind = next((error_class(name) for name in failure.get("kinds", ()) if not name.startswith(SPECIAL)), bramble.Error)
    error = explained(kind, mistake)
    vars(error).update(index=index, place=place, status=max(line["status"], 500))
    return error


def map_all(
    function: object, iterables: "tuple[Any, ...]", chunksize: int, nodes: "int | None", ordered: bool, return_exceptions: bool
) -> list[object]:
    check_count("chunksize", chunksize)
    check_count("nodes", 1 if nodes is None else nodes)
    packed = task.pack(function)
    calls = zip(zip(*iterables), itertools.repeat(dict[str, object]()))  # noqa: B905 - Python 3.9 has no `strict`.
    total = min(map(len, iterables)) if all(hasattr(items, "__len__") for items in iterables) else None
    sent = 0

    def chunks() -> "Iterator[bytes]":
        nonlocal sent
        while batch := list(itertools.islice(calls, chunksize)):
            sent += len(batch)
            yield chunk(packed, plain(batch))

    if total == 0:
        return []
    results: dict[int, object] = {}
    lines = run(chunks(), nodes, total and -(-total // chunksize))
    try:
        for line in lines:
            first = line["index"] * chunksize
            for index in range(first, min(first + chunksize, sent)):
                results[index] = result = outcome(line, index - first, index)
                if isinstance(result, Exception) and not return_exceptions:
                    raise result
    finally:
        lines.close()
    return [results[index] for index in (range(sent) if ordered else results)]
