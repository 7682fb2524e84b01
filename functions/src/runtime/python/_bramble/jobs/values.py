"""Converts items and results to JSON and back. A value that JSON would change is pickled."""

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


def packed_result(value: "Any", shared: "Shared") -> object:
    if is_json_scalar(value):
        return value
    return [row.copy() for row in value] if is_grid(value, shared) else pickled(value, shared)[0]


def unpickled(sent: "Any", shared: "Shared", restores_modules: bool = False) -> "tuple[Any, dict[int, Any]]":
    """Reverses `pickled` and `packed_result`."""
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


def refuse(value: object) -> None:
    raise TypeError(f"Object of type {type(value).__name__} is not JSON serializable")


scan = _json.make_scanner(
    SimpleNamespace(strict=True, object_hook=None, object_pairs_hook=None, parse_float=float, parse_int=int, parse_constant=float)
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
