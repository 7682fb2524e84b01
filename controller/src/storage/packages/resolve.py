"""Finds the wheels that satisfy a list of requirements on each kind of Python, by running pip.

pip never sees the network or a package's code. It reads an index on loopback that this script serves, whose wheels
contain nothing but metadata. The controller does all downloads, through one line of JSON per question and reply:

    (first line from the controller)                      the job
    {"page": NAME}                                        [{"url", "path"}], one for each index that has the package
    {"metadata": URL}                                     its text, or null if the index does not deliver it
    {"wheel": {"url", "file", "sha256"}}                  {"file", "sha256", "path"}
    {"done": {TARGET: [SHA256]}}, {"failed": {…}}         no reply

The working directory is a temporary folder.
"""

from __future__ import annotations

import contextlib
import email
import html
import importlib
import importlib.metadata
import io
import json
import os
import re
import resource
import secrets
import shutil
import socketserver
import sys
import zipfile
from html.parser import HTMLParser
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from typing import Any, NoReturn
from urllib.parse import unquote, urldefrag, urljoin, urlsplit

Json = dict[str, Any]

MAX_MEMORY_BYTES = 384 << 20
# The runtime's own modules replace these packages if they have no wheel.
IN_RUNTIME = {"rpi-gpio": "0.7.1", "smbus": "1.1.post2"}
WHEEL_NAME = re.compile(r"([\w.]+)-([\w.+!]+)(?:-\d[\w.]*)?-([\w.]+-[\w.]+-[\w.]+)\.whl", re.ASCII)


def ask(question: Json) -> Any:  # noqa: ANN401 - the reply depends on the question
    print(json.dumps(question), flush=True)
    reply = sys.stdin.readline()
    if not reply:
        os._exit(0)
    return json.loads(reply)


def fail(kind: str, detail: str = "", target: str = "") -> NoReturn:
    ask({"failed": {"kind": kind, "detail": detail[:300], "target": target}})
    os._exit(0)


def plain(name: str) -> str:
    return re.sub(r"[-_.]+", "-", name).lower()


def vendored(name: str) -> Any:  # noqa: ANN401 - pip's modules have no stable types
    return importlib.import_module(f"pip._vendor.packaging.{name}")


class Links(HTMLParser):
    """Collects the wheels on a page of an index."""

    def __init__(self, url: str) -> None:
        super().__init__()
        self.url = url
        self.wheels: list[Json] = []

    def handle_starttag(self, tag: str, attrs: list[tuple[str, Any]]) -> None:
        found = dict(attrs)
        href = found.get("href") or ""
        if tag == "base":
            self.url = urljoin(self.url, href)
        if tag != "a" or ".whl" not in href:
            return
        url, fragment = urldefrag(urljoin(self.url, href))
        file = unquote(urlsplit(url).path.rpartition("/")[2])
        sha256 = fragment[len("sha256=") :].lower() if fragment.startswith("sha256=") else None
        python = found.get("data-requires-python") or ""
        # PEP 658 and 714: the index may serve the wheel's metadata separately.
        has_metadata = any(found.get(name, "false") != "false" for name in ("data-core-metadata", "data-dist-info-metadata"))
        wheel = {"url": url, "file": file, "sha256": sha256, "python": python}
        self.wheels.append(wheel | {"yanked": "data-yanked" in found, "has_metadata": has_metadata})


class Target:
    """A kind of Python to resolve for. It need not be the one that runs this script."""

    def __init__(self, name: str, facts: Json) -> None:
        self.name = name
        self.kit: dict[str, str] = {plain(package): version for package, version in facts["kit"].items()}
        self.version: str = facts["version"]
        # The previous release does not report the patch level, so a recent one is assumed.
        self.full_version = f"{self.version}.{facts.get('patch', 99)}"
        self.abi = "cp" + self.version.replace(".", "")
        self.machine: str = facts["machine"]
        old = {17: "manylinux2014", 12: "manylinux2010", 5: "manylinux1"}
        systems = [system for minor in range(facts["glibc"], 4, -1) for system in (f"manylinux_2_{minor}", old.get(minor)) if system]
        self.platforms = [f"{system}_{self.machine}" for system in [*systems, "linux"]]
        if self.machine == "armv7l":
            self.platforms.append("linux_armv6l")
        numbers = tuple(map(int, self.version.split(".")))
        tags = vendored("tags")
        self.tags = {*tags.cpython_tags(numbers, [self.abi], self.platforms), *tags.compatible_tags(numbers, self.abi, self.platforms)}

    def runs(self, wheel: Json, package: str) -> bool:
        """Returns whether this is a wheel of `package` whose tags fit."""
        name = WHEEL_NAME.fullmatch(wheel["file"])
        return bool(name and plain(name[1]) == package and self.tags & vendored("tags").parse_tag(name[3]))

    def allows(self, requires_python: str) -> bool:
        try:
            return self.full_version in vendored("specifiers").SpecifierSet(requires_python)
        except ValueError:
            return True

    def install_kit(self, folder: Path) -> None:
        """Makes the kit look installed, so that pip prefers it. The kit contains its own dependencies, apart from extras."""
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir()
        for package, version in self.kit.items():
            lines = ["Metadata-Version: 2.1", f"Name: {package}", f"Version: {version}"]
            with contextlib.suppress(importlib.metadata.PackageNotFoundError):
                local = importlib.metadata.distribution(package)
                lines += [f"Provides-Extra: {extra}" for extra in local.metadata.get_all("Provides-Extra") or []]
                lines += [f"Requires-Dist: {line}" for line in local.requires or [] if "extra ==" in line and "@" not in line]
            info = folder / f"{package.replace('-', '_')}-{version}.dist-info"
            info.mkdir()
            (info / "METADATA").write_text("\n".join(lines) + "\n")


def read_metadata(wheel: Json) -> str:
    try:
        with zipfile.ZipFile(wheel["path"]) as archive:
            path = next(name for name in archive.namelist() if re.fullmatch(r"[^/]+\.dist-info/METADATA", name))
            return archive.read(path).decode(errors="replace")
    except Exception:  # noqa: BLE001 - the wheel passed its check once, and damage can cause any error
        fail("damaged", wheel["sha256"])


def metadata_only(file: str, text: str, target: Target) -> bytes:
    """Returns a wheel with the dependencies in this metadata, and no code."""
    metadata = email.message_from_string(text)

    def values(field: str) -> list[str]:
        return [" ".join(str(value).split()) for value in metadata.get_all(field) or []]

    name, version = file.split("-")[:2]
    lines = ["Metadata-Version: 2.1", f"Name: {name}", f"Version: {version}"]
    lines += [f"Provides-Extra: {extra}" for extra in values("Provides-Extra")]
    if not all(map(target.allows, values("Requires-Python"))):
        lines.append("Requires-Python: <0")
    for line in values("Requires-Dist"):
        # pip would download and build whatever a URL refers to.
        if "@" not in line:
            lines.append(f"Requires-Dist: {line}")
        elif not re.search(r";.*\bextra\b", line):
            fail("url", file)
    stub = io.BytesIO()
    with zipfile.ZipFile(stub, "w") as archive:
        archive.writestr(f"{name}-{version}.dist-info/METADATA", "\n".join(lines) + "\n")
        archive.writestr(f"{name}-{version}.dist-info/WHEEL", "Wheel-Version: 1.0\n")
    return stub.getvalue()


class Mirror(socketserver.TCPServer):
    """The index that pip reads."""

    timeout = 0.02

    def __init__(self, stored: list[Json]) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.prefix = f"/{secrets.token_hex(16)}/"
        self.url = f"http://127.0.0.1:{self.server_address[1]}{self.prefix}"
        # The wheels on the card by file name, and those in the indexes by package.
        self.stored = {wheel["file"]: wheel for wheel in stored}
        self.remote: dict[str, list[Json]] = {}
        self.known: set[str] = set()
        self.metadata: dict[str, str | None] = {}

    def begin(self, target: Target, *, prefers_stored: bool) -> None:
        self.target = target
        self.prefers_stored = prefers_stored
        self.offered: dict[str, Json] = {}
        self.downloaded: set[str] = set()

    def in_indexes(self, package: str) -> list[Json]:
        if package not in self.remote:
            self.remote[package] = []
            for page in ask({"page": package}):
                self.known.add(package)
                links = Links(page["url"])
                links.feed(Path(page["path"]).read_text(errors="replace"))
                self.remote[package] += links.wheels
        return self.remote[package]

    def page(self, package: str) -> bytes:
        stored = [wheel for wheel in self.stored.values() if plain(wheel["file"].partition("-")[0]) == package]
        if stored:
            self.known.add(package)
        wheels = [wheel for wheel in stored if self.target.runs(wheel, package)]
        if not (wheels and self.prefers_stored):
            remote = (wheel for wheel in self.in_indexes(package) if self.target.runs(wheel, package))
            wheels += [wheel for wheel in remote if self.target.allows(wheel["python"])]
        # Of two wheels with the same name, the stored one or that of the first index wins.
        by_name = {wheel["file"]: wheel for wheel in reversed(wheels)}
        self.offered.update(by_name)
        links = (
            f'<a href="{self.url}files/{html.escape(file)}"{" data-yanked=yanked" * wheel.get("yanked", False)}>{file}</a>'
            for file, wheel in by_name.items()
        )
        return "\n".join(["<!DOCTYPE html>", *links]).encode()

    def file(self, file: str) -> bytes:
        if file not in self.stored:
            package = plain(file.partition("-")[0])
            if self.prefers_stored and package in self.downloaded:
                # pip is trying older versions to suit the stored wheels. Lifting that restriction is cheaper.
                return b""
            self.downloaded.add(package)
            # pip may reject this candidate, so the wheel is downloaded only if there is no other way to see its metadata.
            if self.offered[file]["has_metadata"] and file not in self.metadata:
                self.metadata[file] = ask({"metadata": self.offered[file]["url"] + ".metadata"})
        return metadata_only(file, self.metadata.get(file) or read_metadata(self.download(file)), self.target)

    def download(self, file: str) -> Json:
        """Returns a wheel on the card, and downloads it first if necessary."""
        if file not in self.stored:
            self.stored[file] = ask({"wheel": {key: self.offered[file][key] for key in ("url", "file", "sha256")}})
        return self.stored[file]

    def handle_error(self, *_: object) -> None:
        if not isinstance(sys.exc_info()[1], (ConnectionError, TimeoutError)):
            fail("other", repr(sys.exc_info()[1]))


class Handler(BaseHTTPRequestHandler):
    """Serves one request from pip."""

    server: Mirror
    timeout = 10

    def do_GET(self) -> None:
        path = re.fullmatch(rf"{self.server.prefix}(simple|files)/([\w.+!-]+)/?", unquote(self.path), re.ASCII)
        is_page = path and path[1] == "simple"
        body = path and (self.server.page(path[2]) if is_page else self.server.file(path[2]))
        self.send_response_only(200 if body else 404)
        self.send_header("Content-Type", "text/html" if is_page else "application/octet-stream")
        self.end_headers()
        self.wfile.write(body or b"")

    def log_message(self, *_: object) -> None:
        pass


def become_pip(mirror: Mirror, arguments: list[str]) -> int:
    """Runs pip in a forked process, as if the target's Python were running it."""
    target = mirror.target
    with Path("log").open("w") as log:
        os.dup2(log.fileno(), 1)
        os.dup2(log.fileno(), 2)

    def confine(event: str, details: tuple[Any, ...]) -> None:
        starts_program = event in ("subprocess.Popen", "os.exec", "os.posix_spawn", "os.system")
        if starts_program or (event == "socket.connect" and details[1] != mirror.server_address):
            raise PermissionError(event)

    sys.addaudithook(confine)
    # pip's options select tags, but it evaluates markers for the Python that runs it.
    markers = vendored("markers")
    environment = markers.default_environment() | {
        "python_version": target.version,
        "python_full_version": target.full_version,
        "implementation_version": target.full_version,
        "platform_machine": target.machine,
    }
    markers.default_environment = environment.copy
    # Older versions accept those options only with --target, which would ignore the kit.
    options: Any = importlib.import_module("pip._internal.cli.cmdoptions")
    options.check_dist_restriction = lambda *_, **__: None
    sys.path[:] = [str(Path("kit").resolve()), *(path for path in sys.path if not path.endswith("-packages"))]
    if "pip._vendor.pkg_resources" in sys.modules:
        # Before Python 3.11, pip lists the installed packages when this module is imported.
        resources: Any = sys.modules["pip._vendor.pkg_resources"]
        resources.working_set = resources.WorkingSet()
    command = ["install", "--dry-run", "--report=report", "--only-binary=:all:", f"--index-url={mirror.url}simple/"]
    command += ["--no-cache-dir", "--no-input", "--disable-pip-version-check", "--progress-bar=off", "--retries=0", "--timeout=3600"]
    command += [f"--python-version={target.full_version}", "--implementation=cp", f"--abi={target.abi}"]
    command += [f"--platform={platform}" for platform in target.platforms]
    return int(importlib.import_module("pip._internal.cli.main").main(command + arguments))


def run_pip(mirror: Mirror, arguments: list[str]) -> bool:
    """Serves the mirror until pip exits, and returns whether it succeeded."""
    child = os.fork()
    if child == 0:
        try:
            os._exit(become_pip(mirror, arguments))
        finally:
            os._exit(1)
    while True:
        mirror.handle_request()
        ended, status = os.waitpid(child, os.WNOHANG)
        if ended:
            return status == 0


def resolve(mirror: Mirror, target: Target, requirements: list[str], pins: dict[str, str]) -> list[str]:
    """Returns the file names of the wheels for `target`. They have the versions in `pins` if that is possible."""
    target.install_kit(Path("kit"))
    constraints = "".join(f"{package}=={version}\n" for package, version in pins.items() if package not in target.kit)
    Path("pins").write_text(constraints)
    for options in [["--constraint=pins"], []] if constraints else [[]]:
        for prefers_stored in (True, False):
            mirror.begin(target, prefers_stored=prefers_stored)
            if run_pip(mirror, [*options, "--", *requirements]):
                installed = json.loads(Path("report").read_text())["install"]
                return [unquote(item["download_info"]["url"].rpartition("/")[2]) for item in installed]
    without_wheels = mirror.remote.keys() - {plain(file.partition("-")[0]) for file in mirror.offered} - target.kit.keys()
    if built_in := {package: version for package, version in IN_RUNTIME.items() if package in without_wheels}:
        target.kit.update(built_in)
        return resolve(mirror, target, requirements, pins)
    explain(Path("log").read_text(errors="replace"), mirror)


def explain(log: str, mirror: Mirror) -> NoReturn:
    """Reports the reason for pip's failure."""
    target = mirror.target.name
    if missing := re.search(r"No matching distribution found for (([\w.-]+)[^;\n]*)", log):
        package = plain(missing[2])
        if package.replace("-", "_") in getattr(sys, "stdlib_module_names", ()):
            fail("standard", package)
        if package in mirror.known or package in mirror.target.kit:
            fail("no_wheel", missing[1], target)
        fail("unknown", package)
    if other_python := re.search(r"Package '(.+?)' requires a different Python", log):
        fail("no_wheel", other_python[1], target)
    if conflict := re.search(r"The conflict is caused by:\n((?: +.+\n)+)", log):
        fail("conflict", "; ".join(line.strip() for line in conflict[1].splitlines()), target)
    errors = re.findall(r"^ *(?:ERROR|error): (?!Exception)(.+)", log, re.MULTILINE) or log.splitlines()[-1:]
    fail("other", "".join(errors[:1]).replace(mirror.url, ""))


def main() -> None:
    # If memory runs out, the kernel should end this process rather than the node.
    with contextlib.suppress(OSError):
        Path("/proc/self/oom_score_adj").write_text("1000")
    with contextlib.suppress(OSError, ValueError):
        resource.setrlimit(resource.RLIMIT_DATA, (MAX_MEMORY_BYTES, MAX_MEMORY_BYTES))
    job = json.loads(sys.stdin.readline())
    os.environ.update(PIP_CONFIG_FILE=os.devnull, TMPDIR=str(Path.cwd()), HOME=str(Path.cwd()))
    try:
        pip_version = importlib.import_module("pip").__version__
        # Imported once for all runs, because it takes seconds on a Pi.
        importlib.import_module("pip._internal.commands.install")
    except ImportError:
        fail("no_pip")
    if tuple(map(int, re.findall(r"\d+", pip_version)[:2])) < (22, 2):
        fail("no_pip")
    for line in job["requirements"]:
        try:
            package = plain(vendored("requirements").Requirement(line).name)
        except ValueError:
            fail("invalid", line)
        if package in ("opencv-python", "opencv-contrib-python"):
            fail("needs_display", package)

    mirror = Mirror(job["stored"])
    locked = job["locked"]
    done = {}
    for name, facts in job["targets"].items():
        pins = {plain(file.split("-")[0]): file.split("-")[1] for file in reversed(locked)}
        files = resolve(mirror, Target(name, {"kit": {}} | facts), job["requirements"], pins)
        locked += files
        done[name] = [mirror.download(file)["sha256"] for file in files]
    ask({"done": done})


main()
