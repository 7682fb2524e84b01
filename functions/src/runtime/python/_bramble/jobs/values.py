"""Converts items and results to JSON and back, and rejects the values that JSON would change."""

import binascii
import json

from _bramble import Mistake
from _bramble.jobs import explained

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

BYTES = "$bytes"


def plain(value: object) -> object:
    if value is None or isinstance(value, (str, int)) or (isinstance(value, float) and value - value == 0):
        return value
    if isinstance(value, (list, tuple)):
        return [plain(part) for part in value]
    if isinstance(value, (bytes, bytearray)):
        return {BYTES: binascii.b2a_base64(value, newline=False).decode()}
    if isinstance(value, dict):
        for key in value:
            if not isinstance(key, str) or key == BYTES:
                raise explained(TypeError, Mistake("map-key", key=repr(key)))
        return {key: plain(part) for key, part in value.items()}
    if isinstance(value, float) or not hasattr(value, "tolist"):
        raise explained(TypeError, Mistake("map-value", kind=value if isinstance(value, float) else type(value).__name__))
    return plain(value.tolist())


decoder = json.JSONDecoder(object_hook=lambda found: binascii.a2b_base64(found[BYTES]) if BYTES in found else found)
encoder = json.JSONEncoder(separators=(",", ":"))


def parse(text: bytes) -> "Any":
    return decoder.decode(text.decode())
