"""Turns the head and body of a call into an event, or into `Http_*` variables."""

import posix

from _bramble import like_flask, setting, template

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator
    from typing import Any

    Pairs = list[tuple[str, Any]]


def parse(head: str) -> tuple[str, str, str, list[tuple[str, str]]]:
    """Returns the method, the path, the query and the headers, as sent."""
    method, target, *lines = head.split("\n")
    path, _, query = target.partition("?")
    return method, path, query, [line.partition(": ")[::2] for line in lines]


def unquoted(text: str) -> bytes:
    first, *rest = text.encode("latin-1").split(b"%")
    parts = [first]
    for part in rest:
        is_escape = len(part) > 1 and not part[:2].strip(b"0123456789abcdefABCDEF")
        parts.append(bytes([int(part[:2], 16)]) + part[2:] if is_escape else b"%" + part)
    return b"".join(parts)


def decoded_field(text: str) -> str:
    data = unquoted(text.replace("+", " "))
    if not like_flask or data.isascii():
        return data.decode(errors="replace")
    # Flask keeps the escapes of bytes that are not UTF-8.
    letters = data.decode(errors="surrogateescape")
    return "".join(f"%{ord(letter) - 0xDC00:02X}" if "\udc80" <= letter <= "\udcff" else letter for letter in letters)


def url_fields(text: str) -> "Pairs":
    pairs = (pair.partition("=") for pair in text.split("&") if pair)
    return [(decoded_field(name), decoded_field(value)) for name, _, value in pairs if name or like_flask]


def variables(head: str) -> dict[bytes, bytes]:
    """Returns the variables that the watchdog sets for a forked function (see watchdog/src/cgi.rs)."""
    method, path, query, headers = parse(head)
    found: dict[bytes, bytes] = {}
    for name, value in headers:
        # `urllib` and `requests` would take `Http_Proxy` as their proxy, and callers must not choose the query or the path.
        if name not in ("proxy", "query") and (name != "host" or template == "python3"):
            words = (word.capitalize() for word in name.split("-"))
            found.setdefault("_".join(["Http", *words]).encode(), value.encode("latin-1"))
    found[b"Http_Method"] = method.encode()
    found[b"Http_Path"] = path.encode("latin-1") if "%00" in path else unquoted(path)
    if query:
        found[b"Http_Query"] = query.encode("latin-1")
    if template == "python3":
        found[b"Http_ContentLength"] = found.setdefault(b"Http_Content_Length", b"0")
    return found


def converted(values: "Iterable[Any]", convert: "Callable[[Any], Any] | None") -> "list[Any]":
    """Converts each value, and skips those that are invalid."""
    found = []
    for value in values:
        try:
            found.append(convert(value) if convert else value)
        except (ValueError, TypeError):
            pass
    return found


class Headers(dict[str, str]):
    """The request's headers. Names are not case-sensitive."""

    def key(self, name: str) -> str:
        name = name.title()
        return name.replace("_", "-") if like_flask and not dict.__contains__(self, name) else name

    def __getitem__(self, name: str) -> str:
        return dict.__getitem__(self, self.key(name))

    def __contains__(self, name: object) -> bool:
        return dict.__contains__(self, self.key(str(name)))

    def get(self, name: str, default: "Any" = None, type: "Callable[[str], Any] | None" = None) -> "Any":
        return [*self.getlist(name, type), default][0]

    def getlist(self, name: str, type: "Callable[[str], Any] | None" = None) -> "list[Any]":
        return converted([self[name]] if name in self else [], type)

    get_all = getlist


class FlaskHeaders(Headers):
    """Iterates over pairs, as Flask's headers do."""

    def __iter__(self) -> "Iterator[Any]":
        return iter(self.items())


class Fields(dict[str, "Any"]):
    """The first value of each name in a query or a form, with the methods of Flask's `MultiDict`."""

    def __init__(self, pairs: "Pairs") -> None:
        self.pairs = pairs
        for name, value in pairs:
            self.setdefault(name, value)

    def __missing__(self, name: str) -> "Any":
        raise KeyError(name)

    def get(self, name: str, default: "Any" = None, type: "Callable[[Any], Any] | None" = None) -> "Any":
        return [*converted([self[name]] if name in self else [], type), default][0]

    def getlist(self, name: str, type: "Callable[[Any], Any] | None" = None) -> "list[Any]":
        return converted((value for other, value in self.pairs if other == name), type)

    def lists(self) -> "Iterator[tuple[str, list[Any]]]":
        return ((name, self.getlist(name)) for name in self)

    def listvalues(self) -> "Iterator[list[Any]]":
        return map(self.getlist, self)

    def items(self, multi: bool = False) -> "Any":
        return [(name, value) for name, values in self.lists() for value in values] if multi else dict.items(self)

    def to_dict(self, flat: bool = True) -> "dict[str, Any]":
        return dict(self) if flat else dict(self.lists())


class Event:
    """The request."""

    # A slot keeps the parsed form out of `vars(event)`.
    __slots__ = ("__dict__", "__weakref__", "_form")
    _form: "dict[str, Fields]"

    def __init__(self, head: str, body: bytes) -> None:
        self.method, path, query, headers = parse(head)
        self.body = body
        self.path = unquoted(path).decode(errors="replace")
        self.query = Fields(url_fields(query))
        self.headers = FlaskHeaders() if like_flask else Headers()
        for name, value in headers:
            known = dict.get(self.headers, name.title())
            self.headers[name.title()] = value if known is None else f"{known}, {value}"

    def __getattr__(self, name: str) -> Fields:
        if name not in ("form", "files"):
            return object.__getattribute__(self, name)  # type: ignore[no-any-return]
        if not hasattr(self, "_form"):
            from _bramble.form import parse_form

            self._form = parse_form(self.headers.get("Content-Type", ""), self.body)
        return self._form[name]

    def __dir__(self) -> list[str]:
        return [*object.__dir__(self), "form", "files"]


class Context:
    """Where the function runs."""

    hostname = setting("HOSTNAME") or posix.uname().nodename
