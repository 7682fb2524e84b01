"""Turns what a handler returns into the head and body of a response."""

import sys

from _bramble import HTML, MAX_BYTES, TEXT, Mistake, like_flask, template

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

BYTES = (bytes, bytearray, memoryview)
# Ordinary text does not start like this, so it never needs the module `media`.
MEDIA_STARTS = (b"<", b"\xef\xbb\xbf", b"\x89", b"\xff", b"GIF8", b"RIFF", b"BM")
# Beside `body`, these keys show that a dictionary describes a response. They are compared in lower case and without underscores.
RESPONSE_KEYS = {"headers", "header", "status", "statuscode", "code", "isbase64encoded", "contenttype"}


def respond(result: "Any", unwraps: bool = True) -> tuple[str, bytes]:
    """With `unwraps`, a dictionary can describe the response with `statusCode`, `headers` and `body`."""
    status, headers, is_wrapped = None, None, False
    if isinstance(result, tuple) and len(result) == 3:
        result, status, headers = result
    elif isinstance(result, tuple) and len(result) == 2:
        result, second = result
        status, headers = (None, second) if hasattr(second, "items") or isinstance(second, (list, tuple)) else (second, None)
    elif unwraps and isinstance(result, dict) and describes_response(result):
        result, status, headers, is_wrapped = result.get("body"), result.get("statusCode"), result.get("headers"), True
    code = None if status is None else status_code(status, is_wrapped)
    pairs = header_pairs(headers, is_wrapped)
    if any(hasattr(type(result), method) for method in ("get_data", "iter_content")) and hasattr(result, "status_code"):
        own_code, own_pairs, result = from_object(result)
        replaced = {name.lower() for name, _ in pairs}
        code, pairs = code or own_code, [pair for pair in own_pairs if pair[0].lower() not in replaced] + pairs
    kind, body = content(result, is_wrapped)
    # A cache would apply the content type of a 304 to the body that it has stored.
    if not any(name.lower() == "content-type" for name, _ in pairs) and not (like_flask and code == 304):
        if kind == "image/svg+xml":
            from _bramble.svg import drawable

            kind, body = drawable(body)
        pairs.append(("content-type", kind))
    lines = [str(code or 200), *(f"{name}: {value}" for name, value in pairs)]
    if any("\n" in line or "\r" in line for line in lines):
        raise Mistake("header-line-break")
    return "\n".join(lines), body


def describes_response(result: "dict[Any, Any]") -> bool:
    if "statusCode" in result:
        return True
    if template == "python3-http":
        return "body" in result or result.keys() == {"headers"}
    return "body" in result and (len(result) == 1 or any(str(key).lower().replace("_", "") in RESPONSE_KEYS for key in result))


def status_code(status: object, is_wrapped: bool) -> int:
    digits = str(int(status)) if isinstance(status, int) else str(status).strip().partition(" ")[0]
    if len(digits) == 3 and digits.isascii() and digits.isdigit() and digits >= "200":
        return int(digits)
    raise Mistake("invalid-status" if is_wrapped else "several-values", value=repr(status))


def header_pairs(headers: "Any", is_wrapped: bool = True) -> list[tuple[str, object]]:
    """Returns one pair for each value, so that a list of cookies becomes several headers."""
    try:
        pairs = headers.items() if hasattr(headers, "items") else headers or ()
        return [(str(name), one) for name, value in pairs for one in (value if isinstance(value, (list, tuple, set)) else [value])]
    except (TypeError, ValueError):
        raise Mistake("invalid-headers" if is_wrapped else "several-values", value=repr(headers)) from None


def from_object(response: "Any") -> tuple[int, list[tuple[str, object]], bytes]:
    """Takes apart a response of Flask or of `requests`."""
    if hasattr(response, "iter_content"):
        # Its other headers describe another connection, and its body has been decompressed.
        return response.status_code, [pair for pair in response.headers.items() if pair[0].lower() == "content-type"], response.content
    if hasattr(response, "iter_encoded"):
        body = joined(response.iter_encoded())
        response.close()
    else:
        body = response.get_data()
    return response.status_code, header_pairs(response.headers), body


def content(result: "Any", is_wrapped: bool) -> tuple[str, bytes]:
    """Returns the content type and the body."""
    if isinstance(result, (str, int, float)):
        return typed(str(result).encode(errors="replace"), TEXT)
    if isinstance(result, BYTES):
        return typed(bytes(result), "application/octet-stream")
    if isinstance(result, (dict, list)) or (is_wrapped and isinstance(result, tuple)):
        from _bramble.to_json import to_json

        return "application/json", to_json(result)
    if result is None and "turtle" not in sys.modules and "_bramble.pictures" not in sys.modules:
        return typed(b"", TEXT)
    from _bramble import pictures

    if found := pictures.returned(result):
        return found
    if result is None or pictures.is_turtle(result):
        return typed(b"", TEXT)
    if hasattr(result, "__await__") or hasattr(result, "__anext__"):
        getattr(result, "close", lambda: None)()
        raise Mistake("async-handler")
    if hasattr(result, "getvalue"):
        return content(result.getvalue(), is_wrapped)
    if hasattr(result, "__next__"):
        body = joined(result)
        return typed(body, TEXT if body.decode(errors="ignore").encode() == body else "application/octet-stream")
    if hasattr(result, "tolist"):
        return content(result.tolist(), is_wrapped)
    if is_wrapped:
        return content(str(result), is_wrapped)
    if isinstance(result, tuple):
        raise Mistake("several-values", value=repr(result[-1] if result else result))
    if type(result) is type(content):
        raise Mistake("returned-function", name=result.__name__)
    raise Mistake("cannot-send", type=type(result).__name__)


def joined(pieces: "Any") -> bytes:
    """Collects what a generator yields. Responses are not streamed."""
    body = bytearray()
    try:
        for piece in pieces:
            if not isinstance(piece, (str, *BYTES)):
                raise Mistake("cannot-yield", type=type(piece).__name__)
            body += piece.encode(errors="replace") if isinstance(piece, str) else piece
            if len(body) > MAX_BYTES:
                raise Mistake("too-much-output", limit=MAX_BYTES >> 20)
    finally:
        getattr(pieces, "close", lambda: None)()
    return bytes(body)


def typed(body: bytes, default: str) -> tuple[str, bytes]:
    if body[:4096].lstrip().startswith(MEDIA_STARTS) or body[4:8] == b"ftyp":
        from _bramble.media import detect

        if found := detect(body):
            return found, body
    is_page = default == TEXT and body[:20].lstrip().lower().startswith((b"<!doctype html", b"<html"))
    return HTML if is_page or like_flask else default, body
