"""Explains a syntax error by finding the correction that removes it."""

import keyword
import re
import warnings

from _bramble import Mistake

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

CURLY = {ord(quote): plain for quotes, plain in (("“”„«»", '"'), ("‘’‚´`", "'")) for quote in quotes}
# Spaces and marks that are never valid outside strings and comments.
INVISIBLE = {0xA0, 0xAD, *range(0x2000, 0x200C), 0x202F, 0x2060, 0x3000, 0xFEFF}
CLOSING = {"(": ")", "[": "]", "{": "}"}
COMMENT_OR_STRING = r"""#.*|"{3}(?:\\[\s\S]|[^\\])*?"{3}|'{3}(?:\\[\s\S]|[^\\])*?'{3}|(?!"{3}|'{3})(["'])(?:\\[\s\S]|(?!\1)[^\\\n])*\1"""
# What other languages write, and what Python writes instead.
SPELLINGS = {
    r"\belse\s+if\b|\belseif\b|\belsif\b": "elif",
    r"\belse(?=\s+[^\s:].*:)": "elif",
    r"&&": "and",
    r"\|\|": "or",
    r"\+\+(?=\s*;?\s*$)": "+= 1",
    r"--(?=\s*;?\s*$)": "-= 1",
    r"===": "==",
    r"=>": ">=",
    r"=<": "<=",
    r"<>|=!|!==": "!=",
    r"!(?!=)": "not",
    r"(?<![^\s])//": "#",
    r"\bfunction\b|\bdefine\b": "def",
    r"\bcatch\b": "except",
}


def explain_syntax(error: SyntaxError) -> "tuple[Mistake | None, int | None]":
    """Returns the explanation, if one applies, and its line."""
    with open(str(error.filename), encoding="utf-8-sig", errors="replace") as file:
        source = file.read()
    lines = source.split("\n")
    number = min(error.lineno or 1, len(lines))
    masked = mask(source).split("\n")
    line, bare = lines[number - 1], masked[number - 1]
    if isinstance(error, TabError):
        return Mistake("tabs"), None
    if isinstance(error, IndentationError):
        return explain_indentation(masked, number), None
    if any(ord(letter) in CURLY for letter in bare) and is_corrected(lines, number, line.translate(CURLY)):
        return Mistake("curly-quotes"), None
    if any(ord(letter) in INVISIBLE for letter in bare):
        return Mistake("invisible-character"), None
    unbalanced = find_unbalanced("\n".join(masked))
    if unbalanced and unbalanced[1] <= number:
        return unbalanced
    for mistake, corrected in corrections(line, bare):
        if corrected != line and is_corrected(lines, number, corrected):
            return mistake, None
    return None, None


def mask(source: str) -> str:
    """Blanks out comments and the contents of complete strings, keeping every position."""

    def blank(found: "re.Match[str]") -> str:
        return re.sub(r"[^\n]", " " if found[0][0] == "#" else "_", found[0])

    return re.sub(COMMENT_OR_STRING, blank, source)


def is_corrected(lines: list[str], number: int, replacement: str) -> bool:
    """Returns whether replacing a line leaves no error up to and including it."""
    source = "\n".join([*lines[: number - 1], replacement, *lines[number:]])
    try:
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")
            compile(source, "", "exec", dont_inherit=True)
    except SyntaxError as error:
        # A block that is missing at the end of the file is reported on the line that starts it.
        return (error.lineno or 0) > number or (isinstance(error, IndentationError) and error.lineno == number)
    return True


def find_unbalanced(masked: str) -> "tuple[Mistake, int] | None":
    opened: list[tuple[str, int]] = []
    for number, line in enumerate(masked.split("\n"), 1):
        for letter in re.findall(r"""[][(){}"']""", line):
            if letter in "\"'":
                return Mistake("open-string", quote=letter), number
            if letter in CLOSING:
                opened.append((letter, number))
            elif not opened:
                return Mistake("extra-bracket", bracket=letter), number
            elif CLOSING[opened[-1][0]] == letter:
                opened.pop()
            else:
                return Mistake("wrong-bracket", opening=opened[-1][0], closing=CLOSING[opened[-1][0]], found=letter), number
    return (Mistake("open-bracket", opening=opened[-1][0], closing=CLOSING[opened[-1][0]]), opened[-1][1]) if opened else None


def explain_indentation(masked: list[str], number: int) -> "Mistake | None":
    def depth(line: str) -> int:
        return len(line.expandtabs()) - len(line.expandtabs().lstrip())

    line = masked[number - 1]
    before = [other for other in masked[: number - 1] if other.strip()]
    is_last = not any(other.strip() for other in masked[number:])
    if (is_last and line.rstrip().endswith(":")) or (before and before[-1].rstrip().endswith(":")):
        return Mistake("expected-indent")
    if not before or depth(line) > depth(before[-1]):
        return Mistake("unexpected-indent")
    return Mistake("uneven-indent") if depth(line) not in map(depth, before) else None


def corrections(line: str, bare: str) -> "Iterator[tuple[Mistake, str]]":
    """Yields each possible mistake with the line that corrects it. `bare` is the line without strings and comments."""
    code = line[: len(bare.rstrip())]
    indent = code[: len(code) - len(code.lstrip())]
    first = re.match(r"\s*(\w*)", bare)
    word = first[1] if first else ""

    def replaced(pattern: str, text: str) -> str:
        result = code
        for found in reversed(list(re.finditer(pattern, bare[: len(code)]))):
            result = result[: found.start()] + text + result[found.end() :]
        return result

    yield Mistake("missing-colon"), code.rstrip(";") + ":"
    if word in ("if", "elif", "while"):
        compared = replaced(r"(?<![=!<>:])=(?![=<>!])", "==")
        yield from ((Mistake("single-equals"), compared + end) for end in ("", ":") if compared != code)
    if word == "print":
        yield Mistake("print-brackets"), f"{indent}print({code.strip()[5:]})"
    for pattern, instead in SPELLINGS.items():
        if found := re.search(pattern, bare):
            text = instead if not bare[: found.start()].strip() and instead != "not" else f" {instead} "
            yield Mistake("spelling", found=found[0], instead=instead), replaced(pattern, text)
    if word.lower() != word and keyword.iskeyword(word.lower()):
        yield Mistake("spelling", found=word, instead=word.lower()), code.replace(word, word.lower(), 1)
    if word in ("var", "let", "const", "int", "String"):
        yield Mistake("declaration", word=word), indent + code.strip()[len(word) :].lstrip()
    if keyword.iskeyword(word) and re.match(r"\s*\w+\s*=(?!=)", bare):
        yield Mistake("reserved-word", word=word), code.replace(word, "name", 1)
    if word in ("return", "break", "continue") and is_statement(code.strip()):
        yield Mistake("return-outside" if word == "return" else "outside-loop", word=word), indent + "pass"
    if word == "def":
        yield Mistake("def-brackets"), code.rstrip(": ") + "():"
    if word in ("else", "elif") and is_statement(f"if 1: pass\n {code.strip()}\n  pass"):
        yield Mistake("lone-else", word=word), indent + "if True:"
    if re.match(r"\s*\w+( +\w+)+\s*=(?!=)", bare) and not keyword.iskeyword(word):
        yield Mistake("space-in-name"), indent + "name =" + code.partition("=")[2]
    if re.match(r"\s*\d+[A-Za-z_]\w*\s*=(?!=)", bare):
        yield Mistake("digit-in-name"), indent + "_" + code.lstrip()
    # Two values with nothing between them, inside brackets.
    gaps = [found.end() for found in re.finditer(r"[\w)\]] +(?=[\w(\[])|_(?=[A-Za-z0-9])|[A-Za-z0-9](?=__)", bare[: len(code)])]
    for gap in [gap for gap in gaps if re.search(r"[(\[{]", bare[:gap])][:20]:
        yield Mistake("missing-comma"), f"{code[:gap]},{code[gap:]}"


def is_statement(text: str) -> bool:
    """Returns whether the text is valid in a loop in a function."""
    return is_corrected(["", ""], 9, f"def function():\n for _ in ():\n  {text.replace(chr(10), chr(10) + ' ')}")
