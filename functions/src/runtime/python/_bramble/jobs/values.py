"""Converts items and results to JSON and back.

With `map_mode=exact`, a value that JSON would change is pickled. Otherwise, it is converted or refused as in 0.7.
"""

import _pickle
import binascii
from types import SimpleNamespace

from _bramble import Mistake
from _bramble.jobs import explained, task
from _bramble.jobs.fingerprint import SCALARS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

    from _bramble.jobs.modules import Fingerprints
    from _bramble.jobs.shared import Shared

# The type annotations of this module are incomplete.
_json: "Any" = __import__("_json")

# Marks bytes, or a list with a huge integer in hexadecimal. It is the only key that version 0.7 reserves.
BYTES = "$bytes"
# Python refuses to write or read integers of this size in decimal.
HUGE = 10**4300
PLAIN = frozenset((type(None), bool, int, float, str, bytes, list, dict))


def plain(value: object, converted: set[str]) -> object:
    """Returns a copy that JSON can represent, and adds the names of the types that were lost to `converted`."""
    if type(value) not in PLAIN:
        converted.add(type(value).__name__)
    if isinstance(value, int):
        return value if abs(value) < HUGE else {BYTES: [hex(value)]}
    if value is None or isinstance(value, str) or (isinstance(value, float) and value - value == 0):
        return value
    if isinstance(value, (list, tuple)):
        return [plain(part, converted) for part in value]
    if isinstance(value, (bytes, bytearray)):
        return {BYTES: task.to_text(value)}
    if isinstance(value, dict):
        for key in value:
            if not isinstance(key, str) or key == BYTES:
                raise explained(TypeError, Mistake("map-key", key=repr(key)))
        return {plain(key, converted): plain(part, converted) for key, part in value.items()}
    if isinstance(value, float) or not hasattr(value, "tolist"):
        converted.discard(type(value).__name__)
        raise explained(TypeError, Mistake("map-value", kind=value if isinstance(value, float) else type(value).__name__))
    return plain(value.tolist(), converted)


def is_json_scalar(value: "Any") -> bool:
    kind = type(value)
    if kind is int:
        return bool(value.bit_length() <= 64)
    return value is None or kind is bool or (kind is float and value - value == 0) or (kind is str and value.isascii())


def is_constant(value: "Any", shared: "Shared", depth: int = 4) -> bool:
    """Returns whether a value is immutable and contains nothing that the receiver already has."""
    if type(value) is tuple and depth and id(value) not in shared.known:
        return all(is_constant(part, shared, depth - 1) for part in value)
    return type(value) in SCALARS


def is_grid(value: "Any", shared: "Shared") -> bool:
    """Returns whether a value is a new list of separate, new lists that JSON preserves. A race draws such results as pictures."""
    if type(value) is not list or id(value) in shared.known:
        return False
    has_rows = all(type(row) is list and id(row) not in shared.known and all(map(is_json_scalar, row)) for row in value)
    return has_rows and len(set(map(id, value))) == len(value)


def pickled(value: object, shared: "Shared", fingerprints: "Fingerprints | None" = None) -> "tuple[object, dict[int, Any]]":
    """Returns the JSON for any value, and the objects that were copied."""
    if is_constant(value, shared):
        return {"constant": task.to_text(_pickle.dumps(value, 3))}, {}
    from _bramble.jobs.packer import ReferringPacker

    packer = ReferringPacker(shared.references(), fingerprints)
    try:
        return {"pickle": task.to_text(packer.pack(value))}, packer.objects()
    except Exception as reason:
        raise not_copied(reason) from None


def exact_result(value: "Any", shared: "Shared") -> object:
    if is_json_scalar(value):
        return value
    return [row.copy() for row in value] if is_grid(value, shared) else pickled(value, shared)[0]


def unpickled(sent: "Any", shared: "Shared", restores_modules: bool = False) -> "tuple[Any, dict[int, Any]]":
    """Reverses `pickled` and `exact_result`."""
    if type(sent) is not dict:
        return sent, {}
    if "constant" in sent:
        return _pickle.loads(binascii.a2b_base64(sent["constant"])), {}
    try:
        return task.unpack(sent["pickle"], shared, restores_modules)
    except Exception as reason:
        raise not_copied(reason) from None


def not_copied(reason: Exception) -> Exception:
    return explained(TypeError, Mistake("map-not-copied", reason=str(reason) or type(reason).__name__))


def decoded(found: "dict[str, Any]") -> object:
    if BYTES not in found:
        return found
    return int(found[BYTES][0], 16) if isinstance(found[BYTES], list) else binascii.a2b_base64(found[BYTES])


def refuse(value: object) -> None:
    raise TypeError(f"Object of type {type(value).__name__} is not JSON serializable")


scan = _json.make_scanner(
    SimpleNamespace(strict=True, object_hook=decoded, object_pairs_hook=None, parse_float=float, parse_int=int, parse_constant=float)
)


def parse(text: bytes) -> "Any":
    try:
        return scan(text.decode().lstrip(), 0)[0]
    except StopIteration:
        raise ValueError("the text is not JSON") from None


def encode(value: object) -> bytes:
    """Equivalent to `json.dumps` without spaces."""
    encoder = _json.make_encoder({}, refuse, _json.encode_basestring_ascii, None, ":", ",", sort_keys=False, skipkeys=False, allow_nan=True)
    return "".join(encoder(value, 0)).encode()
