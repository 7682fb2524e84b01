"""Checks or unpacks a wheel without running any of its code.

    check WHEEL NAME VERSION    prints {"unpacked": BYTES} or {"refused": REASON}
    unpack WHEEL FOLDER         creates FOLDER, which every user can read
"""

import compileall
import contextlib
import email
import json
import os
import re
import resource
import shutil
import sys
import zipfile
from pathlib import Path

MAX_FILES = 20_000
MAX_UNPACKED_BYTES = 400 << 20
MAX_METADATA_BYTES = 2 << 20
MAX_MEMORY_BYTES = 384 << 20
# Every file and folder occupies at least one block of the card.
BLOCK = 4096


class RefusedError(Exception):
    """The wheel is unsafe or invalid. The argument is `path`, `size`, `name` or `damaged`."""


def contents(wheel: zipfile.ZipFile) -> tuple[dict[str, zipfile.ZipInfo], int]:
    """Returns the files to install by their paths, and the space that they need."""
    if len(wheel.infolist()) > MAX_FILES:
        raise RefusedError("size")
    files: dict[str, zipfile.ZipInfo] = {}
    folders: set[str] = set()
    for entry in wheel.infolist():
        parts = entry.filename.removesuffix("/").split("/")
        is_link = (entry.external_attr >> 16) & 0o170000 == 0o120000
        is_odd = any(part in ("", ".", "..") or "\\" in part or len(part.encode()) > 200 for part in parts)
        if is_link or is_odd or len(parts) > 32 or len(entry.filename) > 1024:
            raise RefusedError("path")
        # Python cannot limit the memory that other methods need.
        if entry.compress_type not in (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED):
            raise RefusedError("damaged")
        if parts[0].endswith(".data") and len(parts) > 1:
            # Functions have no use for scripts, headers and other data.
            parts = parts[2:] if parts[1] in ("purelib", "platlib") else []
        if parts and not entry.is_dir():
            files["/".join(parts)] = entry
            folders.update("/".join(parts[:end]) for end in range(1, len(parts)))
    if folders & files.keys():
        raise RefusedError("path")
    # zipfile never reads more than the declared size.
    size = sum(max(entry.file_size, BLOCK) for entry in files.values()) + BLOCK * len(folders)
    if size > MAX_UNPACKED_BYTES:
        raise RefusedError("size")
    return files, size


def plain(text: str) -> str:
    return re.sub(r"[-_.]+", "-", text.strip()).lower()


def check(wheel: zipfile.ZipFile, name: str, version: str) -> int:
    """Returns the unpacked size, after checking that the wheel is intact and contains this package."""
    files, size = contents(wheel)
    found = [entry for entry in wheel.infolist() if re.fullmatch(r"[^/]+\.dist-info/METADATA", entry.filename)]
    if len(found) != 1 or found[0].file_size > MAX_METADATA_BYTES:
        raise RefusedError("damaged")
    for entry in files.values():
        # Reading a file to its end verifies its checksum.
        with wheel.open(entry) as file:
            while file.read(1 << 16):
                pass
    metadata = email.message_from_bytes(wheel.read(found[0]))
    if (plain(str(metadata["Name"])), plain(str(metadata["Version"]))) != (plain(name), plain(version)):
        raise RefusedError("name")
    return size


def unpack(wheel: zipfile.ZipFile, folder: Path) -> None:
    files, _ = contents(wheel)
    os.umask(0o022)
    folder.mkdir()
    for name, entry in files.items():
        path = folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        with wheel.open(entry) as packed, path.open("wb") as file:
            shutil.copyfileobj(packed, file)
        if (entry.external_attr >> 16) & 0o100:
            path.chmod(0o755)
    # Replicas cannot write here, so each would otherwise compile the package at every start. Compiling runs no code.
    compileall.compile_dir(folder, quiet=2, force=True)


def main() -> None:
    # If memory runs out, the kernel should end this process rather than the node.
    with contextlib.suppress(OSError):
        Path("/proc/self/oom_score_adj").write_text("1000")
    with contextlib.suppress(OSError, ValueError):
        resource.setrlimit(resource.RLIMIT_DATA, (MAX_MEMORY_BYTES, MAX_MEMORY_BYTES))
    verb, path, *rest = sys.argv[1:]
    if verb == "unpack":
        unpack(zipfile.ZipFile(path), Path(rest[0]))
        return
    try:
        print(json.dumps({"unpacked": check(zipfile.ZipFile(path), *rest)}))
    except RefusedError as error:
        print(json.dumps({"refused": error.args[0]}))
    except Exception:  # noqa: BLE001 - a damaged archive can raise almost anything
        print(json.dumps({"refused": "damaged"}))


main()
