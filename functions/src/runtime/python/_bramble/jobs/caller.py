"""`bramble.map`: splits the items into chunks, and collects their results."""

import itertools
from types import GeneratorType

from _bramble import Mistake
from _bramble.jobs import connection, explained, settings
from _bramble.jobs.chunks import Chunk, Program, is_nested

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Generator, Iterator
    from typing import Any


def check_count(name: str, value: object) -> None:
    if type(value) is not int or value < 1:
        raise explained(ValueError, Mistake("map-option", name=name))


def run(bodies: "Iterator[bytes]", nodes: "int | None", total: "int | None") -> "Generator[Any, None, None]":
    """Yields a line for each chunk. One without a status is for this process to run."""
    if is_nested():
        yield from ({"index": index} for index, _ in enumerate(bodies))
    elif first := next(bodies, None):
        yield from connection.run(itertools.chain([first], bodies), nodes, total)


def map_all(
    function: object, iterables: "tuple[Any, ...]", chunksize: int, nodes: "int | None", ordered: bool, return_exceptions: bool
) -> list[object]:
    check_count("chunksize", chunksize)
    check_count("nodes", 1 if nodes is None else nodes)
    program = Program(function, {})
    calls = zip(*iterables)  # noqa: B905 - Python 3.9 has no `strict`.
    total = min(map(len, iterables)) if all(hasattr(items, "__len__") for items in iterables) else None
    may_write = any(isinstance(items, (GeneratorType, map)) for items in iterables)
    running: dict[int, Chunk] = {}
    results: dict[int, object] = {}
    errors: dict[int, Exception] = {}

    def bodies() -> "Iterator[bytes]":
        for number in itertools.count():
            chunk = Chunk(program, number * chunksize, stops=not return_exceptions)
            try:
                for arguments in itertools.islice(calls, 0 if errors else chunksize):
                    chunk.add(arguments, {})
            except Exception as error:
                errors[chunk.first + len(chunk.items)] = error
            if chunk.items:
                if may_write:
                    settings.capture_files(program.settings)
                running[number] = chunk
                yield chunk.body()
            if len(chunk.items) < chunksize:
                return

    lines = run(bodies(), nodes, total and -(-total // chunksize))
    try:
        for line in lines:
            chunk = running.pop(line["index"])
            for index, result, has_failed in () if errors and chunk.first > min(errors) else chunk.outcomes(line, is_live=True):
                (errors if has_failed and not return_exceptions else results)[index] = result
            # The built-in `map` raises the error of the earliest item, which may still be running.
            if errors and not (ordered and running and next(iter(running.values())).first < min(errors)):
                break
    finally:
        lines.close()
    if errors:
        raise errors[min(errors)]
    return [results[index] for index in (range(len(results)) if ordered else results)]
