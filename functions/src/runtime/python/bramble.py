# `from bramble import kv`: what a function remembers, whichever replica is called. Compiled when it is imported.
#
# The requests are written by hand: Python's own HTTP client takes 5 MB.

import _socket
import json
import os


class Store:
    """The key-value store of this function. Values can be anything that JSON can represent."""

    def get(self, key, default=None):
        """Returns the value of a key, or `default` if it does not exist."""
        found = ask("GET", path(key))
        return default if found is None else json.loads(found)

    def set(self, key, value):
        """Stores a value."""
        ask("PUT", path(key), json.dumps(value, ensure_ascii=False).encode())

    def add(self, key, number=1):
        """Atomically adds to a number, which starts at 0, and returns the sum."""
        return json.loads(ask("POST", f"{path(key)}?add={number}"))

    def delete(self, key):
        """Deletes a key."""
        ask("DELETE", path(key))

    def keys(self, prefix=""):
        """Returns the keys that start with `prefix`."""
        return json.loads(ask("GET", "?prefix=" + quoted(prefix)))


def path(key):
    if key == "":
        raise ValueError("the key must not be empty")
    return quoted(key)


def quoted(text):
    plain = b"-._~0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
    return "".join(chr(byte) if byte in plain else f"%{byte:02X}" for byte in str(text).encode())


def ask(method, key, body=b""):
    """The store's answer; None where it has no such key."""
    url = os.environ.get("kv_url") or "http://gateway:8080/kv"
    host, _, base = url.partition("://")[2].partition("/")
    name, _, port = host.partition(":")
    family, kind, protocol, _, address = _socket.getaddrinfo(name, port or 80, 0, _socket.SOCK_STREAM)[0]
    connection = _socket.socket(family, kind, protocol)
    try:
        connection.settimeout(10)
        connection.connect(address)
        head = f"{method} /{base.rstrip('/')}/{key} HTTP/1.0\r\nHost: {host}\r\nContent-Length: {len(body)}\r\n\r\n"
        connection.sendall(head.encode() + body)
        answer = b""
        while piece := connection.recv(65536):
            answer += piece
    finally:
        connection.close()
    head, _, body = answer.partition(b"\r\n\r\n")
    status = int(head.split()[1])
    if status == 404:
        return None
    if status >= 400:
        raise RuntimeError(body.decode(errors="replace").strip())
    return body


kv = Store()
