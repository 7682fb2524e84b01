# mypy: allow-untyped-defs, allow-untyped-calls
def can_elect(running, total):
    # Schritt 1: Läuft mehr als die Hälfte?
    return False


def may_fail(total):
    pulled = 0
    # Schritt 2: Ergänze eine while-Schleife, die can_elect nutzt.
    return pulled


for total in range(1, 8):
    print(f"Controller: {total}   Dürfen ausfallen: {may_fail(total)}")
