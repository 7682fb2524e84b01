"""Turns images, charts and drawings into responses, and makes `show()` work without a screen."""

import builtins
import io
import sys

from _bramble import HTML, in_console
from _bramble.calls import current
from _bramble.media import SVG

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

    Picture = tuple[str, bytes]

# The methods with which objects display themselves in notebooks, best first.
METHODS = {"_repr_svg_": SVG, "_repr_png_": "image/png", "_repr_jpeg_": "image/jpeg", "_repr_html_": HTML}

print_text = print
# The number of pictures that the console has been sent.
count = 0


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


def render(value: "Any", closes: bool = True) -> "Picture | None":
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
        if closes and "matplotlib.pyplot" in sys.modules:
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
    present(value, render(value, closes=not in_console))


def present(value: "Any", picture: "Picture | None") -> None:
    """Makes a picture the response, or sends it to the console. There, a chart replaces its own earlier picture."""
    global count
    if not in_console:
        current.get().shown = picture
    elif picture:
        from _bramble.console import events

        count += 1
        name = f"chart-{count}" if "PIL" in library(value) else vars(value).setdefault("_console_name", f"chart-{count}")
        kind, data = reduced(picture[1]) if picture[0] != SVG and len(picture[1]) > events.MAX_PICTURE_BYTES else picture
        events.publish(name, lambda: events.picture(name, kind, data), wait=True)


def reduced(data: bytes) -> "Picture":
    """Returns a smaller version of a picture from Pillow, or from matplotlib, which depends on it."""
    image, file = sys.modules["PIL.Image"].open(io.BytesIO(data)), io.BytesIO()
    image.thumbnail((1200, 1200))
    image.convert("RGB").save(file, "JPEG", quality=80)
    return "image/jpeg", file.getvalue()


def show_figures(*args: object, block: "bool | None" = None, **kwargs: object) -> None:
    """Replaces `pyplot.show`, which `pyplot.pause` also calls for each frame of an animation."""
    pyplot = sys.modules["matplotlib.pyplot"]
    if not pyplot.get_fignums():
        return
    if not in_console:
        return show(pyplot)
    active = pyplot.gcf().number
    for number in pyplot.get_fignums():
        show(pyplot.figure(number))
    pyplot.figure(active)
    if block or (block is None and not pyplot.isinteractive()):
        pyplot.close("all")


def print_or_show(*values: "Any", **options: "Any") -> None:
    """Replaces `print` in scripts, so that `print(image)` shows the image."""
    is_picture = len(values) == 1 and "file" not in options and library(values[0]) & {"PIL", "pygal", "matplotlib"}
    if is_picture and (picture := render(values[0], closes=not in_console)):
        present(values[0], picture)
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
        module.show = show_figures
    elif name == "pygal.graph.public":
        render_chart = module.PublicApi.render

        def remember(chart: object, *args: object, **kwargs: object) -> object:
            svg = render_chart(chart, *args, **kwargs)
            current.get().rendered = SVG, svg.encode() if isinstance(svg, str) else svg
            if in_console:
                present(chart, current.get().rendered)
            return svg

        module.PublicApi.render = remember
        module.PublicApi.render_in_browser = module.PublicApi.show = show
    if in_console or "_bramble.script" in sys.modules:
        vars(builtins)["print"] = print_or_show
