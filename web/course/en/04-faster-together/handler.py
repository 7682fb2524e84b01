# mypy: allow-untyped-defs, allow-untyped-calls, disable-error-code="import-not-found,import-untyped,attr-defined"
# ruff: noqa: B007, F401
import bramble

LIMIT = 20000
BLOCK = 2000


def is_prime(number):
    if number < 2:
        return False
    for divisor in range(2, int(number**0.5) + 1):
        if number % divisor == 0:
            return False
    return True


def count_primes(start):
    count = 0
    for number in range(start, start + BLOCK):
        # Step 1: replace pass. Count the number if it is prime.
        pass
    return count


def count_all(limit):
    starts = range(0, limit, BLOCK)
    # Step 2: replace the next three lines.
    counts = []
    for start in starts:
        counts.append(count_primes(start))
    return sum(counts)


def handle(event, context):
    return f"There are {count_all(LIMIT)} primes below {LIMIT}."
