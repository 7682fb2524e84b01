"""Compares texts as they look. The controller's `lessons::checks::compare` has the same rules for expected output."""

import re

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

FORMS = {
    "'": "\u2018\u2019\u201a\u201b\u2039\u203a\u2032\u02bc",
    '"': "\u201c\u201d\u201e\u201f\u00ab\u00bb\u2033",
    "-": "\u2010\u2011\u2012\u2013\u2014\u2015\u2212",
    " ": "\u00a0\u2007\u2009\u202f",
}
PLAIN = {ord(form): simple for simple, forms in FORMS.items() for form in forms}
COLLECTIONS = (list, tuple, set, frozenset)
# The methods of texts and lists, and the functions of `re`, that look for one text in another.
SEARCHES = {
    *("count", "startswith", "endswith", "find", "rfind", "index", "rindex", "split", "rsplit", "partition", "rpartition"),
    *("replace", "strip", "lstrip", "rstrip", "removeprefix", "removesuffix"),
    *("compile", "search", "match", "fullmatch", "findall", "finditer", "sub"),
}


def composed(text: str) -> str:
    """Joins accents to their letters."""
    if text.isascii():
        return text
    import unicodedata

    return unicodedata.normalize("NFC", text)


def plain(value: "Any", depth: int = 3) -> "Any":
    """Replaces the typographic characters in a text, or in the texts of a collection, which may contain itself."""
    if type(value) is str:
        return value if value.isascii() else composed(value).translate(PLAIN)
    if depth and type(value) in COLLECTIONS:
        return type(value)(plain(item, depth - 1) for item in value)
    if depth and type(value) is dict:
        return {plain(key, depth - 1): plain(item, depth - 1) for key, item in value.items()}
    return value


def is_equal(left: object, right: object) -> "Any":
    return plain(left) == plain(right)


def is_within(part: object, whole: "Any") -> bool:
    if type(whole) is str:
        return plain(part) in plain(whole)
    # Numbers are often looked up in large collections, which would be slow to copy.
    return part in whole or (type(part) in (str, list, tuple) and plain(part) in plain(whole))


def lenient(search: "Any") -> "Callable[..., object]":
    """Makes one of the `SEARCHES` ignore typography. A program's own function of the same name is not affected."""
    owner = getattr(search, "__self__", None)
    is_standard = type(owner) in (str, list, tuple, re.Pattern) or getattr(search, "__module__", "") == "re"

    def relay(*arguments: object, **options: object) -> object:
        # Lines stay as they were printed, because straight quotes could turn them into invalid JSON.
        if not is_standard or arguments in ((), ("\n",)):
            return search(*arguments, **options)
        function = search if owner is None else getattr(plain(owner), search.__name__)
        return function(*plain(arguments), **options)

    return relay
