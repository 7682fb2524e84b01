"""Holds the parts of a drawing and writes them as SVG. Coordinates are in pixels from the centre, with y pointing up."""

from array import array

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    # Left, bottom, right and top.
    Edges = tuple[float, float, float, float]

# The approximate number of bytes that a point and an element add to the picture.
POINT_BYTES, ELEMENT_BYTES = 16, 120

# A picture without a chosen size shows at least this many pixels around the centre, and a margin around the drawing.
LEAST, MARGIN = 200, 20

# Larger pictures are scaled down to this width or height.
LARGEST_SIDE = 2000


def number(value: float) -> str:
    return f"{round(value, 2) + 0.0:.9g}"


def escaped(text: str) -> str:
    """Returns text that is safe in XML, without the characters that XML forbids."""
    allowed = (c for c in text if " " <= c < "\ud800" or "\ue000" <= c < "\ufffe" or c > "\uffff")
    return "".join(allowed).replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;").replace('"', "&quot;")


class Part:
    """An SVG element with its points. The points of a polyline or polygon are drawn; those of other elements mark their extent."""

    __slots__ = ("tag", "markup", "points", "reach", "owner", "serial", "stamp")

    def __init__(self, tag: str, markup: str, points: "Iterable[tuple[float, float]]", reach: float = 0) -> None:
        self.tag, self.markup, self.reach = tag, markup, reach
        self.points = array("d", [value for point in points for value in point])
        self.owner = self.serial = self.stamp = 0

    def copy(self) -> "Part":
        part = Part(self.tag, self.markup, [], self.reach)
        part.points, part.owner, part.serial, part.stamp = self.points[:], self.owner, self.serial, self.stamp
        return part

    def size(self) -> int:
        return ELEMENT_BYTES + len(self.markup.encode()) + POINT_BYTES * len(self.points) // 2

    def covers(self, x: float, y: float, margin: float) -> bool:
        """Returns whether a point is within the part's bounding box."""
        xs, ys = self.points[::2], self.points[1::2]
        return bool(xs) and min(xs) - margin <= x <= max(xs) + margin and min(ys) - margin <= y <= max(ys) + margin

    def svg(self) -> str:
        if self.tag not in ("polyline", "polygon"):
            return f"<{self.tag} {self.markup}"
        values = self.points
        points = " ".join(f"{number(values[at])},{number(-values[at + 1])}" for at in range(0, len(values), 2))
        return f'<{self.tag} points="{points}" {self.markup}/>'


class Image:
    """An image file, which a picture contains once however often it appears."""

    def __init__(self, name: str, width: int, height: int, address: str) -> None:
        self.reference, self.width, self.height = f'href="#{name}"', width, height
        self.definition = f'<defs><image id="{name}" width="{width}" height="{height}" href="{address}"/></defs>'

    def at(self, x: float, y: float) -> Part:
        left, top = x - self.width / 2, y + self.height / 2
        corners = [(left, top), (left + self.width, top - self.height)]
        return Part("use", f'{self.reference} x="{number(left)}" y="{number(-top)}"/>', corners)


def stroke(colour: str, width: float) -> str:
    return f'stroke="{colour}" stroke-width="{number(width)}"'


def dot(x: float, y: float, diameter: float, colour: str) -> Part:
    return Part("circle", f'cx="{number(x)}" cy="{number(-y)}" r="{number(diameter / 2)}" fill="{colour}"/>', [(x, y)], diameter / 2)


def text(x: float, y: float, content: str, align: str, font: "tuple[str, float, str]", colour: str) -> "tuple[Part, float]":
    """Returns text whose last line stands on the point, and the estimated x of its right edge."""
    family, size, style = font
    # As in Tk, a positive size is in points and a negative one in pixels.
    height = size * 4 / 3 if size > 0 else -size or 12
    lines = content.expandtabs().split("\n")
    width = 0.6 * height * max(map(len, lines))
    anchor, share = {"left": ("start", 0), "center": ("middle", 0.5), "right": ("end", 1)}[align]
    fallback = "monospace" if "courier" in family.lower() or "mono" in family.lower() else "sans-serif"
    family = "".join(c for c in family[:60] if c.isalnum() or c in " -")
    markup = f'font-family="\'{escaped(family)}\',{fallback}" font-size="{number(height)}" text-anchor="{anchor}" fill="{colour}"'
    for word, attribute in (("bold", "font-weight"), ("italic", "font-style"), ("underline", "text-decoration")):
        if word in style:
            markup += f' {attribute}="{word}"'
    markup += ' xml:space="preserve">'
    for index, line in enumerate(lines):
        baseline = y + height * (0.25 + 1.2 * (len(lines) - 1 - index))
        markup += f'<tspan x="{number(x)}" y="{number(-baseline)}">{escaped(line)}</tspan>'
    left = x - share * width
    return Part("text", markup + "</text>", [(left, y), (left + width, y + 1.2 * height * len(lines))]), left + width


def frame(parts: "list[Part]", least: "Edges" = (-LEAST, -LEAST, LEAST, LEAST)) -> "Edges":
    """Returns the edges of a picture that shows all parts."""
    left, bottom, right, top = least
    for part in parts:
        if part.points:
            xs, ys, room = part.points[::2], part.points[1::2], part.reach + MARGIN
            left, right = min(left, min(xs) - room), max(right, max(xs) + room)
            bottom, top = min(bottom, min(ys) - room), max(top, max(ys) + room)
    return left, bottom, right, top


def document(elements: "Iterable[str]", edges: "Edges", background: str, title: str) -> str:
    left, bottom, right, top = edges
    scale = min(1, LARGEST_SIDE / max(right - left, top - bottom))
    x, y, width, height = map(number, (left, -top, right - left, top - bottom))
    lines = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{number((right - left) * scale)}" height="{number((top - bottom) * scale)}"'
        f' viewBox="{x} {y} {width} {height}" fill="none" fill-rule="evenodd" stroke-linecap="round" stroke-linejoin="round">',
        *([f"<title>{escaped(title)}</title>"] if title else []),
        f'<rect x="{x}" y="{y}" width="{width}" height="{height}" fill="{background}"/>',
        *elements,
        "</svg>\n",
    ]
    return "\n".join(lines)
