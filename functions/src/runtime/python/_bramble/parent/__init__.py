"""The parent interpreter of a sandbox, which imports libraries once and forks an interpreter whenever the watchdog asks.

The protocol is in watchdog/src/parent.rs. Only a fork ever reads a function's variables or files. Any error ends the parent,
and the watchdog then starts new interpreters.
"""

import posix
import sys
import time

import _bramble
from _bramble import calls  # noqa: F401 - Every fork needs it.
from _bramble.parent import conflicts, hidden, recorder

with recorder.Recording():
    from _bramble import writes

    # Libraries keep references to the functions that a script needs wrapped.
    writes.install()
    import _ctypes
    import _socket
    import gc
    import os

PR_SET_DUMPABLE = 4
# As in mod.rs. When memory runs out, the kernel then kills a fork, not the parent or the watchdog.
OOM_SCORE = b"750"
# The runtime itself imports these for most functions.
ALWAYS = ["_ast", "faulthandler", "json", "select"]
# The name `bramble.map` stands for the modules that a job needs.
FOR_JOBS = "_pickle binascii collections copyreg dis functools importlib types".split()
# The parts of a package that nearly every use of it needs.
PARTS = {
    "PIL": "Image ImageDraw ImageFilter ImageFont ImageOps BmpImagePlugin GifImagePlugin JpegImagePlugin PpmImagePlugin PngImagePlugin",
    "concurrent.futures": "thread",
    "email": "message parser",
    "numpy": "random",
    "paho.mqtt": "client",
}


def call_c(name: str, *arguments: int) -> int:
    """Calls a function of the C library, without the memory that `ctypes` would take."""
    tools = vars(_ctypes)
    return int(tools["call_function"](tools["dlsym"](tools["dlopen"](None), name), arguments))


def set_dumpable(is_dumpable: bool) -> None:
    """Decides whether the user's other processes may trace this one, and reach its memory and descriptors."""
    if call_c("prctl", PR_SET_DUMPABLE, is_dumpable, 0, 0, 0):
        raise PermissionError


def serve(stored: int, byte_code: str) -> None:
    """Returns only in a fork, which then runs its function. `stored` is the open descriptor of the file `byte_code`."""
    set_dumpable(False)
    control = _socket.socket(fileno=0)
    while True:
        message, attached, _, _ = control.recvmsg(4096, _socket.CMSG_SPACE(16))
        if not message:
            posix._exit(0)
        if attached:
            descriptors = list(memoryview(attached[0][2]).cast("i"))
            if len(descriptors) == 4 and fork():
                break
            for descriptor in descriptors:
                posix.close(descriptor)
        else:
            if names := message.decode().split():
                extend(names)
            control.send(b"\n")
    control.detach()
    *streams, private = descriptors
    # No open file stays shared with the parent, whose position and flags the function could change.
    for target, descriptor in *enumerate(streams), (stored, posix.open(byte_code, posix.O_RDONLY)):
        posix.dup2(descriptor, target, inheritable=target != stored)
        posix.close(descriptor)
    posix.setpgid(0, 0)
    set_dumpable(True)
    enter(*receive_function(private))


def extend(names: list[str]) -> None:
    if "bramble.map" in names:
        names = [name for name in names if name != "bramble.map"] + FOR_JOBS
    descriptors = posix.listdir("/proc/self/fd")
    hidden.restore_all()
    writes.install()
    with recorder.Recording():
        for name in ALWAYS + names:
            try:
                __import__(name, fromlist=PARTS.get(name, "").split())
            except ModuleNotFoundError as error:
                if error.name != name.partition(".")[0]:
                    raise
    writes.suspend()
    # Nobody reads these pipes, so this fails if an import has printed something that belongs in a function's log.
    sys.stdout.flush()
    sys.stderr.flush()
    with open("/proc/self/maps") as maps:
        shares_memory = any(line.split()[1] in ("rw-s", "rwxs") for line in maps)
    if shares_memory or recorder.status("Threads") > 1 or posix.listdir("/proc/self/fd") != descriptors or "multiprocessing" in sys.modules:
        raise RuntimeError("an import has created something that forks must not share")
    hidden.hide_all()
    gc.collect()
    # Otherwise each fork's garbage collector would write to all objects, and so copy their pages.
    gc.freeze()


def fork() -> bool:
    """Forks twice, so that the watchdog inherits the new process and gets its exit status. Returns true in that process."""
    # The process in between has no use for Python's fork handlers.
    between = call_c("fork")
    if between:
        # After a failed fork there is no child, so this raises an error.
        posix.waitpid(between, 0)
    elif posix.fork():
        posix._exit(0)
    return not between


def receive_function(private: int) -> tuple[str, dict[bytes, bytes]]:
    """Returns the function's folder and variables. Exits if the watchdog has stopped waiting for this fork."""
    try:
        posix.write(private, posix.getpid().to_bytes(4, sys.byteorder))
        with open(private, "rb", 0) as file:
            request = file.read()
    except ConnectionError:
        request = b""
    if not request.endswith(b"\0\0"):
        posix._exit(1)
    folder, *variables = request[:-2].split(b"\0")
    return folder.decode(), dict(variable.partition(b"=")[::2] for variable in variables)


def enter(folder: str, variables: dict[bytes, bytes]) -> None:
    """Does for a fork what python.rs and start.py do for a new interpreter, or else replaces it with one."""
    try:
        posix.chdir(folder)
        if b"bramble_memory_limit" in variables:
            with open("/proc/self/oom_score_adj", "wb", 0) as score:
                score.write(OOM_SCORE)
        packages = package_folders(variables)
        is_suitable = not conflicts.exist(variables, folder, packages)
        if is_suitable:
            recorder.set_environment(variables | ({b"BRAMBLE_PYTHON_PACKAGES": ":".join(packages).encode()} if packages else {}))
            if b"TZ" in variables:
                time.tzset()
    except (OSError, ValueError):
        is_suitable = False
    if not is_suitable:
        os.execvpe("functions", ["functions", "runtime", "python", folder], variables)
    _bramble.configure(folder)
    vars(writes)["folder"] = _bramble.folder
    hidden.offer()


def package_folders(variables: dict[bytes, bytes]) -> list[str]:
    if not posix.access(".packages", posix.F_OK):
        return []
    with open(".packages", "rb") as file:
        return [(variables.get(b"packages_path", b"/home/app/packages") + b"/" + name).decode() for name in file.read().splitlines()]
