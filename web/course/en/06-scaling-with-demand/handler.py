# mypy: allow-untyped-defs, allow-untyped-calls
# ruff: noqa: F401
import math


def replicas(calls_per_second):
    # Steps 1 and 2: use your rule.
    return 0


def cost(hours):
    coins = 0
    # Step 3: add up the replicas of each hour.
    return coins


morning = [0, 8, 16, 200, 32]
print(f"The morning costs {cost(morning)} coins.")
