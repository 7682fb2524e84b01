"""Serves a script or a classic handler. Each call runs in a child process, so calls share no input, output or globals.

This process has one thread and never runs the function's code. It imports the script's libraries once, for all children.
"""

import gc
import marshal
import posix
import select
import sys

from _bramble import MAX_BYTES, TEXT, Mistake, calls, channel, main, media, outline, request, script, setting, writes

TYPE_CHECKING = False
if TYPE_CHECKING:
    from types import CodeType

# `signal` would import `enum`.
signal = __import__("_signal")
# Makes a child write its traceback and exit, even while it is in a library's machine code.
STOP_SIGNAL = signal.SIGVTALRM
# How much of a script's output is logged when it is not the response.
MAX_LOGGED = 64 << 10
# Linux ignores this limit, but every descendant inherits it, so its value can mark the processes of a call. A process group would not
# do: a program can leave it, and the call must stay in the group that the watchdog kills.
RLIMIT_LOCKS = 10
FIRST_MARK = int.from_bytes(posix.urandom(4), "big")


class Run:
    """One call, from its arrival until its child has exited."""

    def __init__(self, number: int, head: str, body: bytes, is_trial: bool = False) -> None:
        self.number, self.head, self.body, self.is_trial = number, head, body, is_trial
        self.log = calls.Log(head)
        self.pid = 0
        self.input: int | None = None
        self.sent = 0
        self.output, self.report, self.trace = bytearray(), bytearray(), bytearray()
        # Where the data from each open pipe is collected. Standard error goes straight to the log.
        self.pipes: dict[int, bytearray | None] = {}
        self.stopped: tuple[int, Mistake] | None = None
        # The reason that the watchdog has given for a timeout.
        self.cause = ""
        self.home = f"{writes.CALLS}/{posix.getpid()}-{number}"
        self.is_classic = self.has_processes = False

    def start(self, code: "CodeType", is_classic: bool, inherited: list[int]) -> None:
        """Starts the child, which closes the descriptors in `inherited`."""
        self.is_classic, body = is_classic, self.body
        theirs: list[int] = []
        try:
            reader, self.input = posix.pipe()
            theirs.append(reader)
            for collected in self.output, None, self.report, self.trace:
                reader, writer = posix.pipe()
                self.pipes[reader] = collected
                theirs.append(writer)
            # After the fork, each page that either process touches has to be copied, so this is cheaper now.
            for descriptor in self.descriptors():
                posix.set_blocking(descriptor, False)
            self.transfer(self.input)
            inherited += self.descriptors()
            variables = request.variables(self.head)
            self.pid = posix.fork()
            if not self.pid:
                try:
                    signal.set_wakeup_fd(-1)
                    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
                    for descriptor in inherited:
                        posix.close(descriptor)
                    writes.copy = self.home + "/files/"
                    writes.on_first_process = None if is_classic else lambda: self.mark_processes(theirs[3])
                    script.is_trial = self.is_trial
                    script.run(code, is_classic, self.head, variables, body, theirs, STOP_SIGNAL)
                finally:
                    posix._exit(1)
        finally:
            for descriptor in theirs:
                posix.close(descriptor)

    def mark(self) -> int:
        return (1 << 30) + (FIRST_MARK + self.number) % (1 << 29)

    def mark_processes(self, reporting: int) -> None:
        """Runs in the child, and tells the parent that there will be processes to look for."""
        import resource

        try:
            resource.setrlimit(RLIMIT_LOCKS, (self.mark(), self.mark()))
            posix.write(reporting, b"&")
        except (OSError, ValueError):
            pass  # The processes then end with the interpreter.

    def kill_processes(self) -> None:
        import resource

        seen: set[str] = set()
        found = True
        # A process may start another just before it is killed.
        while found:
            found = False
            for name in set(filter(str.isdigit, posix.listdir("/proc"))) - seen:
                seen.add(name)
                try:
                    if resource.prlimit(int(name), RLIMIT_LOCKS)[1] == self.mark():
                        found = True
                        posix.kill(int(name), signal.SIGKILL)
                except OSError:
                    pass  # It has ended, or belongs to another user.

    def descriptors(self) -> list[int]:
        return [*self.pipes] if self.input is None else [*self.pipes, self.input]

    def transfer(self, descriptor: int) -> bool:
        """Moves some data through one of the child's pipes. Returns whether there may be more."""
        try:
            if descriptor == self.input:
                self.sent += posix.write(descriptor, self.body[self.sent : self.sent + (1 << 16)])
                if self.sent < len(self.body):
                    return True
            elif data := posix.read(descriptor, 1 << 16):
                collected = self.pipes[descriptor]
                while collected is self.report and not collected and data.startswith((b"+", b"-", b"&")):
                    if data.startswith(b"&"):
                        self.has_processes = True
                    else:
                        channel.send(channel.JOB, self.number, "", data[:1])
                    data = data[1:]
                if collected is None:
                    self.log.write(2, data)
                elif len(collected) <= 2 * MAX_BYTES and not (collected is self.output and len(collected) > MAX_BYTES):
                    collected += data
                if len(self.output) > MAX_BYTES:
                    self.stop(500, Mistake("too-much-output", limit=MAX_BYTES >> 20))
                return True
        except BlockingIOError:
            return False
        except BrokenPipeError:
            pass
        posix.close(descriptor)
        if descriptor == self.input:
            self.input, self.body = None, b""
        self.pipes.pop(descriptor, None)
        return False

    def stop(self, status: int, reason: Mistake) -> None:
        if not self.stopped:
            self.stopped = status, reason
            if self.pid:
                posix.kill(self.pid, STOP_SIGNAL)

    def finish(self, exit_code: int) -> bool:
        """Responds once the child has exited. Returns whether the code turned out to have a handler."""
        self.pid = 0
        for descriptor in [*self.pipes]:
            # A program that the script left running may never close the pipe. This reads as much as a pipe can hold.
            any(not self.transfer(descriptor) for _ in range(17))
        for descriptor in self.descriptors():
            posix.close(descriptor)
        try:
            report = script.Report(*marshal.loads(self.report))
        except (EOFError, ValueError, TypeError):
            report = script.Report()
            if exit_code and not self.stopped:
                self.stopped = 500, Mistake("exit-status", status=exit_code) if exit_code > 0 else Mistake("killed", signal=-exit_code)
        if self.has_processes and not report.has_handler:
            self.kill_processes()
        self.hand_over_files(report.has_copy)
        head, body = self.response(report)
        if self.is_trial and head.startswith("200"):
            head, body = "", b""
        self.log.end()
        channel.send(channel.ANSWER, self.number, head, body)
        return report.has_handler

    def hand_over_files(self, has_copy: bool) -> None:
        """Leaves the call's copy of the folder to the watchdog, unless the call may have been in the middle of a file."""
        if not has_copy and not writes.real_access(self.home, posix.F_OK):
            return
        copy = self.home + "/files"
        if not self.stopped and not self.is_trial and (has_copy or writes.real_access(copy, posix.F_OK)):
            channel.send(channel.FILES, self.number, "", copy.encode(errors="surrogateescape"))
        else:
            from _bramble.workspace import remove

            remove(self.home)

    def response(self, report: script.Report) -> "tuple[str, bytes | bytearray]":
        if self.stopped:
            from _bramble.failure import interrupted

            self.log_output()
            return interrupted(*self.stopped, self.cause, self.trace.decode(errors="replace"), self.log)
        if not report.response:
            found = media.printed(self.output, report.questions) or report.rendered
            if found or self.output or not report.is_script:
                kind, body = found or (TEXT, self.output)
                if found and found is report.rendered:
                    self.log_output()
                return f"200\ncontent-type: {report.content_type or kind}", body
            if forgotten := outline.forgotten_function():
                from _bramble.failure import explained

                return explained(500, (main.FILE, forgotten[0]), forgotten[1], self.log)
            return f"200\ncontent-type: {TEXT}", b""
        self.log_output()
        self.log.write(2, report.traceback)
        return report.response

    def log_output(self) -> None:
        self.log.write(1, bytes(self.output[-MAX_LOGGED:]))
        self.log.finish_lines()


def preload() -> None:
    for module, names in outline.leading_imports():
        try:
            __import__(module, fromlist=names)
        except BaseException:
            break  # Each call reports the error.
    calls.flush()
    gc.collect()
    # Otherwise each child's garbage collector would write to all objects, and so copy their pages.
    gc.freeze()


def capacity() -> int:
    """Returns how many children may run at once. Each needs about a quarter of this process's size, and they share half the limit."""

    def number(path: str, before: str, default: int) -> int:
        try:
            with open(path) as file:
                return int(("\n" + file.read()).partition("\n" + before)[2].split()[0])
        except (OSError, ValueError, IndexError):
            return default

    limit = number("/proc/self/limits", "Max data size", 0) or number("/sys/fs/cgroup/memory.max", "", 128 << 20)
    # The control group's limit also covers the parent interpreter.
    limit = min(limit, int(setting("bramble_memory_limit") or limit))
    size = number("/proc/self/status", "VmRSS:", 10_000) << 10
    if hidden := sys.modules.get("_bramble.parent.hidden"):
        size = hidden.size_without_parent()
    return max(2, min(32, 2 * limit // size))


def serve(code: "CodeType", is_classic: bool) -> None:
    """Serves calls. Returns only for an item or if the code turns out to have a handler, once no call is in progress."""
    writes.install()
    if posix.access(writes.CALLS, posix.F_OK):
        from _bramble.workspace import remove_abandoned

        remove_abandoned()
    preload()
    most = capacity()
    exits, wakeup = posix.pipe2(posix.O_NONBLOCK | posix.O_CLOEXEC)
    signal.signal(signal.SIGCHLD, lambda *_: None)
    signal.set_wakeup_fd(wakeup, warn_on_full_buffer=False)
    inbox = channel.inbox.fileno()
    queued: list[Run] = []
    running: list[Run] = []
    has_handler = False
    while queued or running or not (has_handler or channel.unread):
        while queued and len(running) < most:
            run = queued.pop(0)
            try:
                others = [descriptor for other in running for descriptor in other.descriptors()]
                run.start(code, is_classic, [inbox, channel.outbox.fileno(), exits, wakeup, *others])
                running.append(run)
            except OSError as error:
                run.stop(500, Mistake("not-started", reason=error.strerror))
                run.finish(0)
        ready = wait(running, [inbox, exits])
        if exits in ready:
            posix.read(exits, 4096)
            for run in running.copy():
                pid, status = posix.waitpid(run.pid, posix.WNOHANG)
                if pid:
                    running.remove(run)
                    has_handler |= run.finish(posix.waitstatus_to_exitcode(status))
        if inbox in ready:
            take_message(queued, running, is_classic)
    signal.set_wakeup_fd(-1)
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)


def wait(running: list[Run], others: list[int]) -> list[int]:
    """Waits for any descriptor, serves the children's pipes, and returns the descriptors that were ready."""
    poll = select.poll()
    owners = {descriptor: run for run in running for descriptor in run.descriptors()}
    # When the outputs together grow too large, only the largest of the large ones continues, until its call ends.
    sizes = [len(run.output) for run in running]
    paused = range(1 << 20, max(sizes)) if sum(sizes) > MAX_BYTES else range(0)
    for descriptor, run in owners.items():
        if descriptor == run.input:
            poll.register(descriptor, select.POLLOUT)
        elif run.pipes[descriptor] is not run.output or len(run.output) not in paused:
            poll.register(descriptor, select.POLLIN)
    for descriptor in others:
        poll.register(descriptor, select.POLLIN)
    ready = [descriptor for descriptor, _ in poll.poll()]
    for descriptor in owners.keys() & ready:
        owners[descriptor].transfer(descriptor)
    return ready


def take_message(queued: list[Run], running: list[Run], is_classic: bool) -> None:
    kind, number, head, body = channel.receive()
    if kind == channel.CALL and channel.ITEM in head:
        # This interpreter was started for items, which need no process each.
        channel.unread.append((kind, number, head, body))
    elif kind == channel.CALL:
        queued.append(Run(number, head, body))
    elif kind == channel.ASK:
        channel.send(channel.FREE, 0)
    elif kind == channel.LOAD and head == channel.TRIAL:
        from _bramble.trial import read_script

        if (failure := read_script(is_classic)) or not is_classic:
            channel.send(channel.ANSWER, number, *(failure or ("", b"")))
        else:
            queued.append(Run(number, "GET\n/", b"", is_trial=True))
    elif kind == channel.LOAD:
        channel.send(channel.ANSWER, number)
    for run in [run for run in queued + running if kind == channel.STOP and run.number == number]:
        key = "timeout-queued" if not run.pid else "timeout" if run.is_classic else "timeout-script"
        run.cause = head
        run.stop(504, Mistake(key, limit=body.decode()))
        if run in queued:
            queued.remove(run)
            run.finish(0)
