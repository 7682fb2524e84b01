# Test Amdahl's law
# mypy: allow-untyped-defs, allow-untyped-calls, disable-error-code="import-not-found,import-untyped,attr-defined"

import time

import bramble


# Keep one core busy for a while.
def work(seconds):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        pass


def handle(event, context):
    # Many cooks can shape the biscuits at once.
    biscuits = bramble.map(work, [0.05] * 24)
    # Baking takes just as long, however many cooks there are.
    work(2)
    return f"{len(biscuits)} biscuits are ready. More cooks cannot make the oven faster."
