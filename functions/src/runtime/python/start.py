# Starts the runtime: `python3 -c THIS FOLDER SOURCES INDEX BYTE_CODE`. SOURCES is the descriptor of a file with the source of the
# modules, and INDEX has `NAME:START:LENGTH` for each. BYTE_CODE is the path of the output of byte_code.py, which may be missing.
# FOLDER is empty for a sandbox's parent interpreter.
import marshal, posix, sys

folder, sources, index, stored = sys.argv[1:]
sources = int(sources)
try:
    stored = posix.open(stored, posix.O_RDONLY)
    key, places = marshal.loads(posix.pread(stored, 8192, 0))
except (OSError, EOFError, ValueError, TypeError):
    key = None
if key == (sys.version, index):
    posix.close(sources)

    def compiled(name):
        return marshal.loads(posix.pread(stored, *places[name]))
elif not folder:
    sys.exit("a parent interpreter needs byte code, because its forks could write to SOURCES")
else:
    # The first entry of the index is from_source.py.
    exec(posix.pread(sources, int(index.partition(" ")[0].rpartition(":")[2]), 0))
runtime = sys.modules["_bramble"] = type(sys)("_bramble")
runtime.__dict__.update(__path__=[], names=list(places), compiled=compiled)
exec(compiled("_bramble"), runtime.__dict__)
runtime.configure(folder)
if not folder:
    from _bramble.parent import serve

    serve(stored, sys.argv[4])
from _bramble.main import main

main()
