"""Prints the median seconds that Dask takes for trivial items. Usage: time_dask.py WORKERS ITEMS ROUNDS."""

import importlib
import statistics
import sys
import time


def identity(item: int) -> int:
    return item


def main() -> None:
    workers, count, rounds = map(int, sys.argv[1:])
    items = list(range(count))
    # Dask is installed only in the benchmark's environment, where the type checker does not look.
    distributed = importlib.import_module("distributed")
    cluster = distributed.LocalCluster(
        n_workers=workers,
        threads_per_worker=1,
        host="127.0.0.1",
        dashboard_address="127.0.0.1:0",
        worker_dashboard_address="127.0.0.1:0",
        scheduler_kwargs={"dashboard": False},
        silence_logs="CRITICAL",
    )
    times = []
    with cluster, distributed.Client(cluster) as client:
        client.gather(client.map(identity, range(workers * 10), pure=False))
        for _ in range(rounds):
            # Releasing the previous results is not part of the measurement.
            while client.who_has():
                time.sleep(0.1)
            began = time.perf_counter()
            futures = client.map(identity, items, pure=False)
            results = client.gather(futures)
            times.append(time.perf_counter() - began)
            assert results == items
            del futures
    print(statistics.median(times))


if __name__ == "__main__":
    main()
