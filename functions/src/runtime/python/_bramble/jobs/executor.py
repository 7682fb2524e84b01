"""`bramble.Executor`, which sends the submitted calls to one job for as long as any are unfinished."""

import collections
import concurrent.futures
import threading

from _bramble import Mistake
from _bramble.jobs import caller, explained
from _bramble.jobs.chunks import Chunk, Program

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator
    from concurrent.futures import Future
    from typing import Any

    from _bramble.jobs.modules import Fingerprints

# Calls beyond this number stay in the queue, where they can still be cancelled.
MAX_RUNNING = 256


class Executor(concurrent.futures.Executor):
    """Runs calls on all Pis. `max_workers` limits how many run at once, and `nodes` on how many Pis."""

    def __init__(self, max_workers: "int | None" = None, *, nodes: "int | None" = None) -> None:
        self._most, self._nodes = MAX_RUNNING if max_workers is None else max_workers, nodes
        caller.check_count("max_workers", self._most)
        caller.check_count("nodes", 1 if nodes is None else nodes)
        self._changed = threading.Condition()
        self._queue: collections.deque[tuple[Future[Any], Chunk]] = collections.deque()
        self._submitted = 0
        self._program: Program | None = None
        # Large variables of other files are examined again only once all calls have finished.
        self._fingerprints: Fingerprints = {}
        self._is_active = self._is_shut_down = False

    def submit(self, function: "Callable[..., Any]", /, *arguments: object, **keywords: object) -> "Future[Any]":
        self._program = program = Program(function, self._fingerprints, self._program)
        chunk = Chunk(program, 0, stops=True)
        chunk.add(arguments, keywords)
        future: Future[Any] = concurrent.futures.Future()
        with self._changed:
            if self._is_shut_down:
                raise RuntimeError("cannot schedule new futures after shutdown")
            chunk.first = self._submitted
            self._queue.append((future, chunk))
            self._submitted += 1
            if not self._is_active:
                threading.Thread(target=self._work).start()
                self._is_active = True
        return future

    def map(
        self, fn: "Callable[..., Any]", *iterables: "Iterable[Any]", timeout: "float | None" = None, chunksize: int = 1
    ) -> "Iterator[Any]":
        if chunksize != 1:
            raise explained(ValueError, Mistake("map-executor-chunks"))
        return super().map(fn, *iterables, timeout=timeout)

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        with self._changed:
            self._is_shut_down = True
            for future, _ in self._queue if cancel_futures else ():
                future.cancel()
            self._changed.wait_for(lambda: not (wait and self._is_active))

    def _work(self) -> None:
        while True:
            self._run_job()
            with self._changed:
                self._is_active = bool(self._queue)
                self._changed.notify_all()
                if not self._is_active:
                    return

    def _run_job(self) -> None:
        running: dict[int, tuple[Future[Any], Chunk]] = {}

        def bodies() -> "Iterator[bytes]":
            index = 0
            while self._queue or running:
                if not self._queue or len(running) >= self._most:
                    yield b""
                    continue
                with self._changed:
                    future, chunk = self._queue.popleft()
                if future.set_running_or_notify_cancel():
                    running[index] = future, chunk
                    index += 1
                    yield chunk.body()

        try:
            for line in caller.run(bodies(), self._nodes, None):
                future, chunk = running[line["index"]]
                [(_, result, has_failed)] = chunk.outcomes(line, is_live=False)
                del running[line["index"]]
                if not running and not self._queue:
                    self._fingerprints = {}
                (future.set_exception if has_failed else future.set_result)(result)
        except Exception as error:
            with self._changed:
                queued = [future for future, _ in self._queue if future.set_running_or_notify_cancel()]
                self._queue.clear()
            for future in [future for future, _ in running.values()] + queued:
                future.set_exception(error)
