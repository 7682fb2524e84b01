# mypy: allow-untyped-defs, allow-untyped-calls
# ruff: noqa: F401
import math


def replicas(calls_per_second):
    # Schritte 1 und 2: Wende eure Regel an.
    return 0


def cost(hours):
    coins = 0
    # Schritt 3: Addiere die Repliken aller Stunden.
    return coins


morning = [0, 8, 16, 200, 32]
print(f"Der Vormittag kostet {cost(morning)} Münzen.")
