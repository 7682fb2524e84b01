"""`bramble.Executor`, which sends the submitted calls to one job for as long as any are unfinished."""

import collections
import concurrent.futures
import threading

from _bramble import Mistake
from _bramble.jobs import caller, explained, task
from _bramble.jobs.values import plain

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator
    from concurrent.futures import Future
    from typing import Any

# Calls beyond this number stay in the queue, where they can still be cancelled.
MAX_RUNNING = 256


class Executor(concurrent.futures.Executor):
    """Runs calls on all Pis. `max_workers` limits how many run at once, and `nodes` on how many Pis."""

    def __init__(self, max_workers: "int | None" = None, *, nodes: "int | None" = None) -> None:
        self._most, self._nodes = MAX_RUNNING if max_workers is None else max_workers, nodes
        caller.check_count("max_workers", self._most)
        caller.check_count("nodes", 1 if nodes is None else nodes)
        self._changed = threading.Condition()
        self._queue: collections.deque[tuple[int, Future[Any], tuple[str, object]]] = collections.deque()
        self._submitted = 0
        self._task = ""
        self._is_active = self._is_shut_down = False

    def submit(self, function: "Callable[..., Any]", /, *arguments: object, **keywords: object) -> "Future[Any]":
        packed = task.pack(function)
        # Consecutive calls of one function share its task, which may be large.
        last = self._task
        self._task = packed = last if last == packed else packed
        body = packed, plain([(arguments, keywords)])
        future: Future[Any] = concurrent.futures.Future()
        with self._changed:
            if self._is_shut_down:
                raise RuntimeError("cannot schedule new futures after shutdown")
            self._queue.append((self._submitted, future, body))
            self._submitted += 1
            self._changed.notify_all()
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
            for _, future, _ in self._queue if cancel_futures else ():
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
        running: dict[int, tuple[int, Future[Any]]] = {}
        has_failed = False

        def chunks() -> "Iterator[bytes]":
            index = 0
            while True:
                with self._changed:
                    self._changed.wait_for(lambda: has_failed or not running or (self._queue and len(running) < self._most))
                    if has_failed or not self._queue:
                        return
                    number, future, body = self._queue.popleft()
                    if not future.set_running_or_notify_cancel():
                        continue
                    running[index] = number, future
                index += 1
                yield caller.chunk(*body)

        try:
            for line in caller.run(chunks(), self._nodes, None):
                with self._changed:
                    number, future = running.pop(line["index"])
                    self._changed.notify_all()
                result = caller.outcome(line, 0, number)
                if isinstance(result, Exception):
                    future.set_exception(result)
                else:
                    future.set_result(result)
        except Exception as error:
            with self._changed:
                has_failed = True
                queued = [future for _, future, _ in self._queue if future.set_running_or_notify_cancel()]
                self._queue.clear()
                self._changed.notify_all()
            for future in [future for _, future in running.values()] + queued:
                future.set_exception(error)
