# mypy: allow-untyped-defs, allow-untyped-calls
def can_elect(running, total):
    # Step 1: are more than half of them running?
    return False


def may_fail(total):
    pulled = 0
    # Step 2: add a while loop that uses can_elect.
    return pulled


for total in range(1, 8):
    print(f"Controllers: {total}   May fail: {may_fail(total)}")
