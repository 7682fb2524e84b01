"""Records what a program prints, and where it asks for input."""

import io
import posix
import sys

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

# The controller's limit for the output.
MAX_OUTPUT_BYTES = 64 << 10
MAX_PROMPTS = 1000

printed = bytearray()
# The start and end of each unfinished line after which the program read input.
prompts: list[tuple[int, int]] = []
# How much had been printed each time that it read input.
reads: list[int] = []
# How much had been printed when the program asked a question that the check does not answer.
end: "int | None" = None


class Output(io.RawIOBase):
    """Keeps a copy of what is printed. Only the program's own output is passed on, not that caused by assertions."""

    def __init__(self, is_passed_on: bool) -> None:
        self.is_passed_on, self.name = is_passed_on, "<stdout>"

    def writable(self) -> bool:
        return True

    def fileno(self) -> int:
        return 1

    def write(self, data: "Any") -> int:
        rest = data = bytes(memoryview(data))
        printed.extend(data[: MAX_OUTPUT_BYTES - len(printed)])
        while rest and self.is_passed_on:
            rest = rest[posix.write(1, rest) :]
        return len(data)

    def install(self) -> None:
        stream = io.TextIOWrapper(self, "utf-8", "replace", write_through=True)
        vars(sys).update(stdout=stream, __stdout__=stream)


def note_prompt() -> None:
    start = max(printed.rfind(b"\n") + 1, prompts[-1][1] if prompts else 0)
    if start < len(printed) and len(prompts) < MAX_PROMPTS:
        prompts.append((start, len(printed)))


def show_prompt(prompt: str) -> None:
    """Prints the prompt of `input`, all of whose lines count as a prompt."""
    note_prompt()
    start = len(printed)
    sys.stdout.write(prompt)
    if start < len(printed) and len(prompts) < MAX_PROMPTS:
        prompts.append((start, len(printed)))


def text(with_prompts: bool) -> str:
    """Returns the output so far, without trailing spaces and trailing blank lines."""
    kept = printed.copy()
    for start, stop in [] if with_prompts else reversed(prompts):
        del kept[start:stop]
    return "\n".join(line.rstrip() for line in kept.decode(errors="replace").rstrip().split("\n"))


def cut(length: int) -> None:
    """Forgets what was printed after the input had run out."""
    global end
    end = length
    del printed[length:]
    prompts[:] = [prompt for prompt in prompts if prompt[1] <= length]


def install() -> None:
    read_line = sys.stdin.readline

    def relay(size: int = -1, /) -> str:
        note_prompt()
        if len(reads) < MAX_PROMPTS:
            reads.append(len(printed))
        return read_line(size)

    # `input` calls this too.
    vars(sys.stdin)["readline"] = relay
    Output(is_passed_on=True).install()
