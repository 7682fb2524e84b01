"""Recognises pictures and pages by their content."""

from _bramble import HTML

SVG = "image/svg+xml"
ELEMENTS = (
    b"a abbr address article aside audio b big blockquote body br button canvas center code del details dialog div dl em fieldset figure "
    b"font footer form h1 h2 h3 h4 h5 h6 head header hr html i iframe img input ins kbd label li link main mark marquee menu meta meter "
    b"nav ol p picture pre progress q s script section select small span strong style sub sup svg table textarea title u ul video"
)


def detect(body: "bytes | bytearray") -> "str | None":
    """Returns the content type of a picture, a page or a fragment of a page."""
    start = bytes(body[:4096])
    if start.startswith(b"\x89PNG\r\n\x1a\n"):
        return "image/png"
    if start.startswith(b"\xff\xd8\xff"):
        return "image/jpeg"
    if start.startswith((b"GIF87a", b"GIF89a")):
        return "image/gif"
    if start[:4] == b"RIFF" and start[8:12] == b"WEBP":
        return "image/webp"
    if start[:2] == b"BM" and start[6:10] == bytes(4):
        return "image/bmp"
    if start[4:12] == b"ftypavif":
        return "image/avif"
    start = start.removeprefix(b"\xef\xbb\xbf").lstrip().lower()
    is_xml = start.startswith(b"<?xml")
    while start.startswith((b"<?xml", b"<!--", b"<!doctype svg")):
        start = start.partition(b"-->" if start.startswith(b"<!--") else b">")[2].lstrip()
    if not start.startswith(b"<") or start[1:2].isspace() or b">" not in body:
        return None
    name, *rest = start[1:].replace(b">", b" > ").replace(b"/", b" ").split(None, 2) or [b""]
    if name == b"svg" and bytes(body[-1024:]).rstrip().endswith((b"</svg>", b"/>", b"-->")):
        return SVG
    is_page = name == b"html" or (name == b"!doctype" and rest[:1] == [b"html"])
    return HTML if is_page or (name in ELEMENTS.split() and not is_xml) else None


def printed(output: bytearray, questions: list[bytes]) -> "tuple[str, bytes | bytearray] | None":
    """Returns the picture or page that a script has printed, without the questions that it has asked."""
    body: bytes | bytearray = output
    # A script that asks more questions than this is a dialogue.
    for question in questions[:100]:
        body = body.replace(question, b"", 1)
    if body.startswith((b"b'", b'b"')) and body.count(b"\n") == 1:
        # `print(chart.render())` prints bytes in Python's notation.
        import ast

        try:
            value = ast.literal_eval(body.decode())
        except (SyntaxError, ValueError):
            return None
        body = value if isinstance(value, bytes) else b""
    kind = detect(body)
    if kind == SVG:
        from _bramble.svg import drawable

        return drawable(bytes(body))
    return (kind, body) if kind else None
