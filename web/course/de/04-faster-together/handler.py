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
        # Schritt 1: Ersetze pass. Zähle die Zahl, wenn sie eine Primzahl ist.
        pass
    return count


def count_all(limit):
    starts = range(0, limit, BLOCK)
    # Schritt 2: Ersetze die nächsten drei Zeilen.
    counts = []
    for start in starts:
        counts.append(count_primes(start))
    return sum(counts)


def handle(event, context):
    return f"Unter {LIMIT} gibt es {count_all(LIMIT)} Primzahlen."
