# Estimate pi
# mypy: allow-untyped-defs, allow-untyped-calls, disable-error-code="import-not-found,import-untyped,attr-defined"

import random

import bramble

DARTS = 150_000


# Throw darts at a square, and count those that land inside a quarter circle.
def count_hits(seed):
    aim = random.Random(seed).random
    return sum(aim() ** 2 + aim() ** 2 < 1 for _ in range(DARTS))


# bramble.map shares the work among all the Pis.
hits = bramble.map(count_hits, range(96))
print(f"Pi is about {4 * sum(hits) / (len(hits) * DARTS):.4f}.")
