"""Bramble's helpers: `call` calls another function, `map` uses all Pis, `publish` sends an MQTT message, and `kv` stores values."""

# The requests are written by hand, because Python's own HTTP client takes 5 MB. `json` is imported only when it is needed.

import _socket
import os

# `map` is left out, so that `from bramble import *` does not replace the built-in function.
__all__ = ["Error", "call", "kv", "publish"]

# The start of the error that ends an endless chain of calls. Each caller passes it on without the errors in between.
TOO_DEEP = "functions have called or triggered each other"

# The headers of the current call that each request passes on.
PASSED_ON = ("X-Bramble-Depth", "X-Bramble-Chain", "X-Bramble-Deadline", "Traceparent", "Tracestate")

# Parts of the ids of errors that the bramble has caused, and not the program.
OUTAGES = (".no-leader", "outcome-unknown", "kv.unconfirmed", "gateway.overloaded-")


class Error(RuntimeError):
    """A helper failed. `status` is the HTTP status, and `function` is the name that was called."""

    i18n = None
    _is_outage = False

    def __init__(self, message, status=None, function=None):
        super().__init__(message)
        self.message, self.status, self.function = message, status, function


def call(name, data=None):
    """Calls a function and returns its response as a JSON value, a string or bytes, depending on the content type."""
    query = "?name=" + quoted(text_argument(name, "call"))
    kind, body = encoded(data)
    status, headers, body = send("GET" if data is None else "POST", "/system/call", query, body, kind, name)
    if status >= 300:
        raise call_error(name, status, headers, body)
    kind, *options = (part.strip() for part in headers.get("content-type", "").lower().split(";"))
    if kind.endswith(("/json", "+json")):
        try:
            return parsed(body) if body else None
        except ValueError:
            error = Error(f"the response of `{name}` has a JSON content type, but is not valid JSON", status, name)
            raise translated(error, "helpers.invalid-json", name=name) from None
    if not kind.startswith("text/") and not kind.endswith(("xml", "javascript", "ndjson", "yaml", "urlencoded")):
        return body
    charset = next((option[8:].strip('"') for option in options if option.startswith("charset=")), "utf-8")
    try:
        return body.decode(charset)
    except (LookupError, ValueError):
        return body


def publish(topic, data=None):
    """Publishes an MQTT message. Strings and bytes are sent as they are, and other values as JSON."""
    ask("POST", "/system/publish", "?topic=" + quoted(text_argument(topic, "publish")), encoded(data)[1])


def map(function, items, *more, chunksize=1, nodes=None, ordered=True, return_exceptions=False):
    """Calls `function` for each item, on all Pis, and returns the list of results."""
    from _bramble.jobs.caller import map_all

    return map_all(function, (items, *more), chunksize, nodes, ordered, return_exceptions)


def __getattr__(name):
    if name != "Executor":
        raise AttributeError(f"module 'bramble' has no attribute '{name}'")
    from _bramble.jobs.executor import Executor

    return Executor


class Store:
    """The key-value store of this function. Values can be anything that JSON can represent."""

    def get(self, key, default=None):
        """Returns the value of a key, or `default` if it does not exist."""
        found = ask("GET", "/kv", path(key))
        return default if found is None else parsed(found)

    def set(self, key, value):
        """Stores a value."""
        ask("PUT", "/kv", path(key), as_json(value, allow_nan=True))

    def add(self, key, number=1):
        """Atomically adds a whole number to a value, which starts at 0, and returns the sum."""
        return int(ask("POST", "/kv", f"{path(key)}?add={whole(number)}"))

    def delete(self, key):
        """Deletes a key."""
        ask("DELETE", "/kv", path(key))

    def keys(self, prefix=""):
        """Returns the keys that start with `prefix`."""
        return parsed(ask("GET", "/kv", "?prefix=" + quoted(prefix)))


kv = Store()


def translated(error, id, **args):
    error.i18n = (id, {name: str(value) for name, value in args.items()})
    return error


def text_argument(value, helper):
    if not isinstance(value, str):
        raise translated(TypeError(f"the first argument of `{helper}` must be a name in quotes"), "helpers.name-not-text", helper=helper)
    return value


def whole(number):
    text = (number.decode(errors="replace") if isinstance(number, bytes) else str(number)).strip()
    try:
        return int(text.removesuffix(".0"))
    except ValueError:
        value = " ".join(text[:40].split())
        error = Error(f"cannot add `{value}`: only whole numbers can be added; count in a smaller unit, or use `kv.set`", 400)
        raise translated(error, "helpers.not-a-whole-number", value=value) from None


def path(key):
    if key == "":
        raise translated(ValueError("the key must not be empty"), "helpers.empty-key")
    return quoted(key)


def quoted(text):
    plain = b"-._~0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
    return "".join(chr(byte) if byte in plain else f"%{byte:02X}" for byte in str(text).encode())


def parsed(body):
    import json

    return json.loads(body)


def as_json(value, allow_nan=False):
    import json

    def plain(value):
        """Converts the numbers and arrays of numpy."""
        return value.tolist() if hasattr(value, "tolist") else json.JSONEncoder().default(value)

    try:
        return json.dumps(value, ensure_ascii=False, allow_nan=allow_nan, default=plain).encode()
    except (TypeError, ValueError) as reason:
        kind = TypeError if isinstance(reason, TypeError) else ValueError
        raise translated(kind(f"the data cannot be converted to JSON: {reason}"), "helpers.not-json", reason=reason) from None


def encoded(data):
    """Returns the content type and the body for `data`."""
    if data is None:
        return None, b""
    if isinstance(data, str):
        return "text/plain; charset=utf-8", data.encode(errors="replace")
    if isinstance(data, (bytes, bytearray, memoryview)):
        return "application/octet-stream", bytes(data)
    return "application/json", as_json(data)


def refusal(status, headers, body, function=None):
    """Returns the error for a response, with the node's message id if it has one."""
    error = Error(body[:1000].decode(errors="replace").strip(), status, function)
    if "x-bramble-i18n" in headers:
        message = parsed(headers["x-bramble-i18n"])
        error._is_outage = any(part in message["id"] for part in OUTAGES)
        args = message.get("args", {})
        if isinstance(args.get("reason"), dict):
            # A function's error cannot contain a second id, so this part stays in English.
            args["reason"] = error.message.partition(": ")[2]
        if all(isinstance(value, str) for value in args.values()):
            error.i18n = (message["id"], args)
    return error


def call_error(name, status, headers, body):
    error = refusal(status, headers, body, name)
    if error._is_outage:
        return error
    if error.i18n and "callee" in error.i18n[0]:
        return error  # It already names the function.
    _, endless, rest = error.message.partition(TOO_DEEP)
    status, reason = (508, endless + rest) if endless else (status, error.message or "-")
    error = Error(f"the call to `{name}` failed with status {status}: {reason}", status, name)
    if endless:
        return translated(error, "helpers.call-endless", name=name)
    return translated(error, "helpers.call-failed", name=name, status=status, reason=reason)


def ask(method, service, rest, body=b""):
    """Returns the body of the node's response, or None for a missing key."""
    status, headers, body = send(method, service, rest, body)
    if status == 404 and method == "GET":
        return None
    if status >= 400:
        raise refusal(status, headers, body)
    return body


def request_head(method, service, rest, version):
    """Returns the host and the first lines of a request. The service's path replaces `/kv` in `kv_url`, which may end with a token."""
    url = os.environ.get("kv_url") or "http://gateway:8080/kv"
    host, _, base = url.partition("://")[2].partition("/")
    base = f"/{base}".rstrip("/").replace("/kv", service, 1)
    head = f"{method} {base}/{rest} HTTP/{version}\r\nHost: {host}\r\n"
    for name in PASSED_ON:
        value = os.environ.get("Http_" + name.replace("-", "_"))
        if value and value.isascii():
            head += f"{name}: {value}\r\n"
    return host, head


def send(method, service, rest, body, kind=None, function=None):
    """Sends a request to one of the node's services."""
    host, head = request_head(method, service, rest, "1.0")
    head += f"Content-Length: {len(body)}\r\n" + (f"Content-Type: {kind}\r\n" if kind else "")
    try:
        # A call may take as long as the caller's own time limit allows.
        head, _, body = exchange(host, f"{head}\r\n".encode() + body, None if function else 15).partition(b"\r\n\r\n")
        first, *lines = head.decode("latin-1").split("\r\n")
        headers = {name.lower(): value.strip() for name, _, value in (line.partition(":") for line in lines)}
        if not first or len(body) < int(headers.get("content-length", 0)):
            raise OSError("the response is incomplete")
    except OSError as reason:
        raise connection_failed(reason, function) from None
    return int(first.split()[1]), headers, body


def connection_failed(reason, function=None):
    error = Error(f"the connection to the gateway failed: {reason}", 502, function)
    return translated(error, "helpers.connection-failed", reason=reason)


def connect(host, timeout):
    name, _, port = host.partition(":")
    family, kind, protocol, _, address = _socket.getaddrinfo(name.encode(), port or 80, 0, _socket.SOCK_STREAM)[0]
    connection = _socket.socket(family, kind, protocol)
    connection.settimeout(timeout)
    connection.connect(address)
    return connection


def exchange(host, request, timeout):
    connection = connect(host, timeout)
    try:
        try:
            connection.sendall(request)
        except ConnectionError:
            pass  # The node may have refused the request without reading all of it.
        return b"".join(iter(lambda: connection.recv(65536), b""))
    finally:
        connection.close()
