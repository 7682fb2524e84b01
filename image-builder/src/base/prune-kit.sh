#!/bin/sh
# Removes the parts of the Python kit that no function needs, from the system whose root is $1. scripts/with-docker does the same
# to a copy for the tests.
set -eu

python="$1/usr/lib/python3/dist-packages"
# numpy.testing imports _natype.py.
find "$python/numpy" -type f \( -path '*/numpy/tests/*' -o -path '*/numpy/*/tests/*' -o -name '*.pyi' \) ! -name '_natype.*' -delete
find "$python/numpy" -type d -empty -delete
# The runtime has its own RPi.GPIO. numpy.f2py must stay, because `from numpy import *` and SciPy import it.
rm -rf "$python/pygal/test" "$python"/RPi* "$1"/usr/bin/f2py*
