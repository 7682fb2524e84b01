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


def plain_pattern(pattern: str) -> str:
    """Adapts a regular expression to plain text, without giving its dashes and spaces a special meaning."""
    character = r"(?:\\u[0-9a-fA-F]{4}|\\x[0-9a-fA-F]{2}|\\.|[^\\])"

    def number(written: str) -> int:
        return int(written[2:], 16) if written[2:] else ord(written[-1])

    def literals(first: str, last: str) -> str:
        return "".join(re.escape(simple) for form, simple in PLAIN.items() if number(first) <= form <= number(last))

    def member(found: "re.Match[str]") -> str:
        first, last = found[1], found[2]
        if not last:
            return literals(first, first) or first
        # A wide range, such as everything beyond ASCII, is not about punctuation.
        return (literals(first, last) if number(first) in PLAIN and number(last) in PLAIN else "") + found[0]

    def part(found: "re.Match[str]") -> str:
        if found[1]:
            return found[1] + re.sub(f"({character})(?:-({character}))?", member, found[2]) + "]"
        return literals(found[0], found[0]) or found[0]

    return re.sub(rf"(\[\^?)(\]?(?:\\.|[^\\\]])*)\]|{character}", part, composed(pattern))


def lenient(search: "Any") -> "Callable[..., object]":
    """Makes one of the `SEARCHES` ignore typography. A program's own function of the same name is not affected."""
    owner = getattr(search, "__self__", None)
    takes_pattern = owner is None and getattr(search, "__module__", "") == "re"
    is_standard = takes_pattern or type(owner) in (str, list, tuple, re.Pattern)

    def relay(*arguments: object, **options: object) -> object:
        if not is_standard or not arguments:
            return search(*arguments, **options)
        folded = plain(arguments)
        if takes_pattern and isinstance(arguments[0], str):
            folded = (plain_pattern(arguments[0]), *folded[1:])
        function = search if owner is None else getattr(plain(owner), search.__name__)
        result = function(*folded, **options)
        if isinstance(result, int) or (folded == arguments and plain(owner) == owner):
            return result
        # Where both searches agree, the text stays as it was printed. Straight quotes could turn it into invalid JSON.
        exact = search(*arguments, **options)
        if search.__name__ == "finditer":
            matches = {match.regs: match for match in exact}
            return (matches.get(match.regs, match) for match in result)
        return exact if is_equal(getattr(exact, "regs", exact), getattr(result, "regs", result)) else result

    return relay
