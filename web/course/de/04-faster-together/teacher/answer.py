# mypy: allow-untyped-defs, allow-untyped-calls, disable-error-code="import-not-found,import-untyped,attr-defined"
import bramble

LIMIT = 500000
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
        if is_prime(number):
            count = count + 1
    return count


def count_all(limit):
    starts = range(0, limit, BLOCK)
    counts = bramble.map(count_primes, starts)
    return sum(counts)


def handle(event, context):
    return f"Unter {LIMIT} gibt es {count_all(LIMIT)} Primzahlen."
