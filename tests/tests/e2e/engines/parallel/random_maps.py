"""Compares `bramble.map` in exact mode with the built-in `map`, on functions and items generated from the seed in the request."""

import collections
import copy
import dataclasses
import datetime
import decimal
import enum
import fractions
import functools
import random
from collections.abc import Callable
from typing import Any

bramble: Any = __import__("bramble")
rng = random.Random(int(input()))
ROUNDS, ITEMS = 6, 150

Point = collections.namedtuple("Point", "x y")


class Suit(enum.IntEnum):
    HEARTS = 1


@dataclasses.dataclass(frozen=True)
class Card:
    rank: object


class Rejected(Exception):
    pass


ATOMS = [
    *(None, True, 0, -7, 2**64, -(10**30), 0.1, -0.0, 1e308, float("inf"), 2j, "", "$bytes", "pickle", "ü\n\0", "\ud83d", b"\xff"),
    *(decimal.Decimal("1.50"), fractions.Fraction(1, 3), datetime.date(2024, 2, 29), range(3), Suit.HEARTS, Card(1)),
]
KNOWN = {Card(1), (0, 0), Suit.HEARTS}


def random_key() -> object:
    first, second = rng.choices(ATOMS, k=2)
    return rng.choice([first, first, (first, second), Point(first, second), Card(first), frozenset([first])])


def random_value(depth: int) -> object:
    if not depth or rng.random() < 0.3:
        return random_key()
    parts = [random_value(depth - 1) for _ in range(rng.randrange(4))]
    table = {random_key(): part for part in parts}
    tables = table, collections.OrderedDict(table), collections.defaultdict(list, table), collections.Counter(list(table))
    return rng.choice([parts, [parts, parts], tuple(parts), collections.deque(parts, 5), {random_key()}, bytearray(b"a"), *tables])


def reject(value: object) -> None:
    raise Rejected(value)


def grow_first(value: Any) -> object:
    """Reveals whether a list's rows are one object."""
    value = copy.deepcopy(value)
    value[0].append(1)
    return value


def random_function() -> Callable[[Any], object]:
    other = random_value(2)
    steps: list[Callable[[Any], object]] = [copy.deepcopy, repr, list, Card, reject, grow_first, functools.partial(Point, other)]
    steps += [lambda x: x, lambda x: x * 2, lambda x: x in KNOWN, lambda x: {x: other}, lambda x: [[x], [x == other]], lambda x: type(x)]
    first, second = rng.choices(steps, k=2)
    return rng.choice([first, lambda x: second(first(x))])


def summary(result: object) -> object:
    if isinstance(result, Exception):
        return type(result).__name__, isinstance(result, Rejected), result.args
    return type(result), result, repr(result)


def compare() -> None:
    functions = [random_function() for _ in range(30)]
    choices, items = rng.choices(range(len(functions)), k=ITEMS), [random_value(3) for _ in range(ITEMS)]

    def call(choice: int, item: object) -> object:
        return functions[choice](item)

    results = bramble.map(call, choices, rng.choice([items, iter(items)]), chunksize=rng.randint(5, 60), return_exceptions=True)
    assert len(results) == ITEMS
    built_in = map(call, choices, items)
    for index, result in enumerate(results):
        try:
            expected = next(built_in)
        except Exception as error:
            expected = error
        if summary(result) != summary(expected):
            print(f"{items[index]!a} gave {result!a} instead of {expected!a}")


for _ in range(ROUNDS):
    compare()
print("compared", ROUNDS * ITEMS, *__import__("_bramble.jobs").jobs.logged)
