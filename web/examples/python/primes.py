# Count prime numbers
# mypy: allow-untyped-defs, allow-untyped-calls, disable-error-code="import-not-found,import-untyped,attr-defined"

import math

import bramble

LIMIT = 750_000
BLOCK = 5000


def is_prime(n):
    return n > 1 and all(n % d for d in range(2, math.isqrt(n) + 1))


def count_primes(start):
    return sum(is_prime(n) for n in range(start, min(start + BLOCK, LIMIT)))


# bramble.map shares the work among all the Pis.
counts = bramble.map(count_primes, range(0, LIMIT, BLOCK))
print(f"There are {sum(counts)} primes below {LIMIT}.")
