"""Converts a handler's result to JSON."""

import json
import sys

from _bramble import Mistake, like_flask

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any


def to_json(value: object) -> bytes:
    try:
        try:
            text = dump(value)
        except ValueError:
            # JSON has neither NaN nor infinity.
            text = dump(json.loads(json.dumps(value, default=plain), parse_constant=lambda _: None))
    except (TypeError, ValueError) as error:
        raise Mistake("not-json", reason=error) from None
    return text.encode(errors="replace")


def dump(value: object) -> str:
    if not like_flask:
        return json.dumps(value, ensure_ascii=False, allow_nan=False, default=plain)
    try:
        return json.dumps(value, separators=(",", ":"), allow_nan=False, default=plain, sort_keys=True) + "\n"
    except TypeError:
        # Keys of different types cannot be sorted.
        return json.dumps(value, separators=(",", ":"), allow_nan=False, default=plain) + "\n"


def is_a(value: object, module: str, name: str) -> bool:
    """Like `isinstance`, without importing the module."""
    return isinstance(value, getattr(sys.modules.get(module), name, ()))


def plain(value: "Any") -> object:
    """Converts the types that Flask converts, and NumPy's."""
    if is_a(value, "datetime", "date"):
        return http_date(value) if like_flask else value.isoformat()
    if is_a(value, "decimal", "Decimal") or is_a(value, "uuid", "UUID"):
        return str(value)
    if hasattr(type(value), "__dataclass_fields__"):
        return sys.modules["dataclasses"].asdict(value)
    if hasattr(type(value), "__html__"):
        return str(value.__html__())
    if hasattr(type(value), "tolist"):
        return value.tolist()
    raise Mistake("not-json-type", type=type(value).__name__)


def http_date(value: "Any") -> str:
    import calendar
    import email.utils

    moment = value.utctimetuple() if hasattr(value, "hour") else value.timetuple()
    return email.utils.formatdate(calendar.timegm(moment), usegmt=True)
