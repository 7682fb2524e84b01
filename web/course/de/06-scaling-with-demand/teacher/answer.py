# mypy: allow-untyped-defs, allow-untyped-calls
import math


def replicas(calls_per_second):
    if calls_per_second == 0:
        return 1
    return math.ceil(calls_per_second / 5)


def cost(hours):
    coins = 0
    for calls_per_second in hours:
        coins = coins + replicas(calls_per_second)
    return coins


morning = [0, 8, 16, 200, 32]
print(f"Der Vormittag kostet {cost(morning)} Münzen.")
