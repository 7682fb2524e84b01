"""Gives each check an empty key-value store of its own, and discards its MQTT messages."""

import json

from _bramble.request import unquoted

values: dict[str, bytes] = {}


def ask(method: str, service: str, rest: str, body: bytes = b"") -> "bytes | None":
    """Replaces the function of this name in the module `bramble`."""
    if service != "/kv":
        return b""
    path, _, query = rest.partition("?")
    key, argument = (unquoted(text).decode() for text in (path, query.partition("=")[2]))
    if not key:
        return json.dumps(sorted(name for name in values if name.startswith(argument))).encode()
    if method == "PUT":
        values[key] = body
    elif method == "POST":
        values[key] = b"%d" % (int(values.get(key, b"0")) + int(argument))
    elif method == "DELETE":
        values.pop(key, None)
    return values.get(key)


def install() -> None:
    vars(__import__("bramble"))["ask"] = ask
