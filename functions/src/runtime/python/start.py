# Starts the runtime: `python3 -c THIS FOLDER DESCRIPTOR NAME:START:LENGTH…`. The descriptor is a file with the source of the modules.
#
# The first modules are compiled in a child process: what compiling leaves behind would take a megabyte for as long as the function runs.
import marshal, posix, sys

folder, sources, *index = sys.argv[1:]
places = {name: (int(length), int(start)) for name, start, length in (entry.split(":") for entry in index)}
ready = {}


def compiled(name):
    # The flag is `from __future__ import annotations`.
    return ready.pop(name, None) or compile(posix.pread(int(sources), *places[name]), f"<{name}>", "exec", 0x1000000)


posix.set_inheritable(int(sources), False)
end, begin = posix.pipe()
if not posix.fork():
    with open(begin, "wb") as pipe:
        marshal.dump({name: compiled(name) for name in ("_bramble", "_bramble.calls", "_bramble.channel", "_bramble.main", "_bramble.threads")}, pipe)
    posix._exit(0)
posix.close(begin)
with open(end, "rb") as pipe:
    ready = marshal.loads(pipe.read())
posix.wait()
runtime = sys.modules["_bramble"] = type(sys)("_bramble")
runtime.__dict__.update(__path__=[], names=list(places), compiled=compiled, folder=folder + "/")
exec(compiled("_bramble"), runtime.__dict__)
from _bramble.main import main

main()
