# Provides `places` and `compiled` to start.py when there is no byte code for this Python.
#
# Compiling would leave a megabyte of heap allocated for the life of the replica, so a child process does it. The child compiles the
# start-up modules first, and then, in the background, those that the first call is likely to need.
import marshal
import posix

sources: int = globals()["sources"]
index: str = globals()["index"]
places = {name: (int(length), int(start)) for name, start, length in (entry.split(":") for entry in index.split()[1:])}
ready: "dict[str, object]" = {}
child = 0


def compiled(name: str) -> object:
    if child and name in later:
        try:
            with pending.pop() as pipe:
                ready.update(marshal.loads(marshal.load(pipe)))
            posix.waitpid(child, 0)
        except (IndexError, OSError, EOFError):
            pass  # They have been read already, or the child has failed.
    # The flag is `from __future__ import annotations`.
    return ready.pop(name, None) or compile(posix.pread(sources, *places[name]), f"<{name}>", "exec", 0x1000000, optimize=2)


first, later = ["", ".calls", ".channel", ".main", ".threads"], [".handler", ".request", ".response"]
try:
    with open("handler.py", "rb") as file:
        if b"def handle(" not in file.read():
            later = [".outline", ".processes", ".script", ".request", ".media", ".writes", ".interactive"]
    if len(posix.listdir()) > 1 or b"python" in posix.environ.get(b"handler_template", b""):
        first.append(".layout")
except OSError:
    pass  # Each call reports it.
first, later = (["_bramble" + name for name in names] for names in (first, later))
posix.set_inheritable(sources, False)
# A console's program runs in this process, and must not find a child that it did not start.
if b"BRAMBLE_CONSOLE" not in posix.environ:
    end, begin = posix.pipe()
    child = posix.fork()
    if not child:
        with open(begin, "wb") as output:
            for names in first, later:
                # As one string of bytes, because `load` reads each object separately.
                marshal.dump(marshal.dumps({name: compiled(name) for name in names}), output)
                output.flush()
        posix._exit(0)
    posix.close(begin)
    pending = [open(end, "rb")]
    ready = marshal.loads(marshal.load(pending[0]))
