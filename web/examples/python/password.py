# Search for a password
# mypy: allow-untyped-defs, allow-untyped-calls, disable-error-code="import-not-found,import-untyped,attr-defined"

from hashlib import sha256
from itertools import product

import bramble

# We know only the password's hash, and that it is six of these letters. Longer passwords are much safer.
HASH = "2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b"
LETTERS = "acehilnorstu"


def search(start):
    for rest in product(LETTERS, repeat=4):
        guess = start + "".join(rest)
        if sha256(guess.encode()).hexdigest() == HASH:
            return guess
    return None


# bramble.map shares the work among all the Pis.
for found in bramble.map(search, [a + b for a in LETTERS for b in LETTERS]):
    if found:
        print("The password is:", found)
