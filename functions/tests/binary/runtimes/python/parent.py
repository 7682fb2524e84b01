"""Runs each program of parent.txt in a new interpreter and in two forks of one parent, and compares the responses and logs."""

import os
import re
import socket
import struct
import subprocess
import sys
import tempfile
from pathlib import Path

CALL = 1
FILES = 3


def respond(channel: socket.socket) -> str:
    head = b"POST\n/\nx-function-run: 0123abcd\nx-word: otter"
    channel.sendall(struct.pack("4I", CALL, 1, len(head), 0) + head)
    with channel.makefile("rb") as reader:
        while True:
            kind, _, *lengths = struct.unpack("4I", reader.read(16))
            text = "\n".join(reader.read(length).decode(errors="replace") for length in lengths)
            if kind != FILES:
                return text


def run(folder: Path, variables: dict[str, str], parent: socket.socket | None) -> tuple[str, bool]:
    """Returns the response with the log, and whether a fork has produced them."""
    channel, theirs = socket.socketpair()
    reader, log = os.pipe()
    if parent:
        private, forks = socket.socketpair()
        with private:
            with forks:
                socket.send_fds(parent, [b"\n"], [theirs.fileno(), log, log, forks.fileno()])
            (pid,) = struct.unpack("i", private.recv(4))
            private.sendall("\0".join([str(folder), *map("=".join, variables.items()), "\0"]).encode())
        assert os.getpgid(pid) == pid
    else:
        pid = subprocess.Popen(["functions", "runtime", "python", folder], stdin=theirs.fileno(), stdout=log, stderr=log, env=variables).pid
    theirs.close()
    os.close(log)
    with open(reader) as lines:
        with channel:
            try:
                response = respond(channel)
            except (OSError, struct.error):
                sys.exit(f"the interpreter has exited: {lines.read()}")
            is_fork = str(folder) not in Path(f"/proc/{pid}/cmdline").read_text()
        return response + lines.read(), is_fork


def check(case: str, folder: Path, parent: socket.socket) -> None:
    title, *files = re.split(r"^--- ", case, flags=re.MULTILINE)
    for file in files:
        name, _, text = file.partition("\n")
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text.rstrip() + "\n")
    title, expected, *settings = title.splitlines()
    variables = {**os.environ, "packages_path": str(folder.parent), **dict(line.split("=") for line in settings)}
    (new, _), (first, is_fork), (second, _) = (run(folder, variables, origin) for origin in (None, parent, parent))
    report = f"{title}\nnew: {new}\nfirst fork: {first}\nsecond fork: {second}"
    assert expected in new and expected in first, report
    assert is_fork != title.startswith("new"), report
    assert first != second if title.startswith("differs") else new == first == second, report


def main(home: Path) -> None:
    (home / "byte-code").write_bytes(subprocess.check_output(["functions", "runtime", "python-byte-code"]))
    os.environ.update(BRAMBLE_PYTHON_BYTE_CODE=str(home / "byte-code"), TMPDIR=str(home))
    parent, theirs = socket.socketpair()
    with theirs:
        command = ["functions", "runtime", "python-parent"]
        process = subprocess.Popen(command, stdin=theirs.fileno(), stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    for modules in "random pathlib absent", sys.argv[1]:
        parent.sendall(modules.encode() + b"\n")
        assert parent.recv(1), process.communicate()[1].decode()
    for number, case in enumerate(sys.argv[2].split("\n=== ")[1:]):
        check(case, home / str(number) / "code", parent)
    parent.close()
    assert process.communicate() == (b"", b"")


with tempfile.TemporaryDirectory() as temporary:
    main(Path(temporary))
