# Starts the runtime: `python3 -c THIS FOLDER DESCRIPTOR NAME:START:LENGTH…`. The descriptor is a file with the source of the modules.
#
# What compiling leaves behind would take a megabyte for as long as the function runs. A child process therefore compiles the modules
# that starting needs, and then, while this process continues, those that the first call is likely to need.
import marshal, posix, sys

folder, sources, *index = sys.argv[1:]
places = {name: (int(length), int(start)) for name, start, length in (entry.split(":") for entry in index)}
ready, pending, promised = {}, [], ()


def compiled(name):
    if name in promised:
        try:
            with pending.pop() as pipe:
                ready.update(marshal.loads(marshal.load(pipe)))
            posix.waitpid(child, 0)
        except (IndexError, OSError, EOFError):
            pass  # They have been read already, or the child has failed.
    # The flag is `from __future__ import annotations`.
    return ready.pop(name, None) or compile(posix.pread(int(sources), *places[name]), f"<{name}>", "exec", 0x1000000)


first, later = ["", ".calls", ".channel", ".main", ".threads"], [".handler", ".request", ".response"]
try:
    with open("handler.py", "rb") as file:
        if b"def handle(" not in file.read():
            later = [".outline", ".processes", ".script", ".request", ".media"]
        elif b"handler_template" in posix.environ:
            later.append(".media")
    if len(posix.listdir()) > 1 or b"python" in posix.environ.get(b"handler_template", b""):
        first.append(".layout")
except OSError:
    pass  # Each call reports it.
first, later = (["_bramble" + name for name in names] for names in (first, later))
posix.set_inheritable(int(sources), False)
end, begin = posix.pipe()
child = posix.fork()
if not child:
    with open(begin, "wb") as pipe:
        for names in first, later:
            # As one string of bytes, because `load` reads each object separately.
            marshal.dump(marshal.dumps({name: compiled(name) for name in names}), pipe)
            pipe.flush()
    posix._exit(0)
posix.close(begin)
pending, promised = [open(end, "rb")], later
ready = marshal.loads(marshal.load(pending[0]))
runtime = sys.modules["_bramble"] = type(sys)("_bramble")
runtime.__dict__.update(__path__=[], names=list(places), compiled=compiled, folder=folder + "/")
exec(compiled("_bramble"), runtime.__dict__)
from _bramble.main import main

main()
