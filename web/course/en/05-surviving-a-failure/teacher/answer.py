# mypy: allow-untyped-defs, allow-untyped-calls
def can_elect(running, total):
    return running > total / 2


def may_fail(total):
    pulled = 0
    while can_elect(total - pulled - 1, total):
        pulled = pulled + 1
    return pulled


for total in range(1, 8):
    print(f"Controllers: {total}   May fail: {may_fail(total)}")
