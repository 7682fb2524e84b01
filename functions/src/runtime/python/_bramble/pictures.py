"""Turns images, charts and drawings into responses, and makes `show()` work without a screen."""

import builtins
import io
import sys

from _bramble import HTML
from _bramble.calls import current
from _bramble.media import SVG

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

    Picture = tuple[str, bytes]

# The methods with which objects display themselves in notebooks, best first.
METHODS = {"_repr_svg_": SVG, "_repr_png_": "image/png", "_repr_jpeg_": "image/jpeg", "_repr_html_": HTML}

print_text = print


def library(value: object) -> set[str]:
    """Returns the top-level modules that define the value's class and its bases."""
    return {str(kind.__module__).partition(".")[0] for kind in type(value).__mro__}


def is_turtle(value: object) -> bool:
    return "turtle" in library(value) or (value is not None and value is sys.modules.get("turtle"))


def drawn() -> "Picture | None":
    """Returns the turtle drawing of this call, or else the last picture that it has shown."""
    take = getattr(sys.modules.get("turtle"), "_take_picture", None)
    drawing = take and take()
    return (SVG, drawing.encode()) if drawing else current.get().shown


def returned(value: "Any") -> "Picture | None":
    """Returns the picture that a handler's result stands for."""
    return drawn() if value is None or is_turtle(value) else render(value)


def render(value: "Any") -> "Picture | None":
    file = io.BytesIO()
    if type(value) is type(sys) and value.__name__ == "matplotlib.pyplot":
        value = value.gcf()
    libraries = library(value)
    if "PIL" in libraries and hasattr(value, "save"):
        if value.format == "JPEG" and value.mode in ("L", "RGB"):
            value.save(file, "JPEG", quality=90)
            return "image/jpeg", file.getvalue()
        (value if value.mode in ("1", "L", "LA", "P", "RGB", "RGBA", "I;16") else value.convert("RGB")).save(file, "PNG")
        return "image/png", file.getvalue()
    if "matplotlib" in libraries and hasattr(figure := getattr(value, "figure", value), "savefig"):
        figure.savefig(file, format="png")
        if "matplotlib.pyplot" in sys.modules:
            # Otherwise the next call would draw on the same figure.
            sys.modules["matplotlib.pyplot"].close(figure)
        return "image/png", file.getvalue()
    for method, kind in METHODS.items():
        data = getattr(value, method)() if hasattr(type(value), method) else None
        data = data[0] if isinstance(data, tuple) else data
        if data:
            return kind, data.encode(errors="replace") if isinstance(data, str) else bytes(data)
    return None


def show(value: object, *args: object, **kwargs: object) -> None:
    current.get().shown = render(value)


def print_or_show(*values: "Any", **options: "Any") -> None:
    """Replaces `print` in scripts, so that `print(image)` shows the image."""
    is_picture = len(values) == 1 and "file" not in options and library(values[0]) & {"PIL", "pygal", "matplotlib"}
    if is_picture and (picture := render(values[0])):
        current.get().shown = picture
    else:
        print_text(*values, **options)


def adapt(module: "Any") -> None:
    """Redirects a library's ways of opening a window."""
    name = module.__name__
    if name == "PIL.Image":
        module.Image.show = show
    elif name == "matplotlib.figure":
        module.Figure.show = show
    elif name == "matplotlib.pyplot":
        module.show = lambda *args, **kwargs: show(module) if module.get_fignums() else None
    elif name == "pygal.graph.public":
        render_chart = module.PublicApi.render

        def remember(chart: object, *args: object, **kwargs: object) -> object:
            svg = render_chart(chart, *args, **kwargs)
            current.get().rendered = SVG, svg.encode() if isinstance(svg, str) else svg
            return svg

        module.PublicApi.render = remember
        module.PublicApi.render_in_browser = module.PublicApi.show = show
    if "_bramble.script" in sys.modules:
        vars(builtins)["print"] = print_or_show
