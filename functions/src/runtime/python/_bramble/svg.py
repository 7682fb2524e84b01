"""Makes browsers draw an SVG that was written as it would be inside a page."""

from _bramble import HTML, like_openfaas
from _bramble.media import SVG


def drawable(body: bytes) -> tuple[str, bytes]:
    """Adds the namespace that an SVG file needs. If that is not enough, the SVG is sent as a page, where the rules are less strict."""
    start = body.find(b"<svg")
    while start > 0 and body.rfind(b"<!--", 0, start) > body.rfind(b"-->", 0, start):
        start = body.find(b"<svg", start + 1)
    if start < 0 or b"xmlns=" in b"".join(body[start : body.find(b">", start)].split()):
        # Nothing may precede an XML declaration.
        return SVG, body.lstrip() if b"<?xml" in body[:start] and not like_openfaas else body
    completed = body[: start + 4].lstrip() + b' xmlns="http://www.w3.org/2000/svg"' + body[start + 4 :]
    # OpenFaaS's templates never change a body.
    return (SVG, completed) if not like_openfaas and is_xml(completed) else (HTML, body)


def is_xml(text: bytes) -> bool:
    import pyexpat

    try:
        pyexpat.ParserCreate(namespace_separator=" ").Parse(text, True)
    except (pyexpat.ExpatError, LookupError, ValueError):
        return False
    return True
