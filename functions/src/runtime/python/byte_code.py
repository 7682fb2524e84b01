# Compiles the runtime's modules for start.py, and writes them to standard output: `python3 -c THIS SOURCES INDEX`.
#
# The output starts with a header of fixed size. It identifies this Python and the modules, and has the length and offset of each.
import marshal
import posix
import sys

HEADER = 8192

sources, index = sys.argv[1:]
places, modules = {}, b""
for entry in index.split()[1:]:
    name, start, length = entry.split(":")
    # The flag is `from __future__ import annotations`.
    code = marshal.dumps(compile(posix.pread(int(sources), int(length), int(start)), f"<{name}>", "exec", 0x1000000, optimize=2))
    places[name] = len(code), HEADER + len(modules)
    modules += code
header = marshal.dumps(((sys.version, index), places))
if len(header) > HEADER:
    sys.exit("the index of the modules does not fit in the header")
sys.stdout.buffer.write(header.ljust(HEADER) + modules)
