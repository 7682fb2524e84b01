"""Embeds image files in a drawing, as shapes and backgrounds."""

import binascii
import struct

from ._drawing import Refusal, current
from ._picture import Image


def load(path: str) -> Image:
    """Reads a GIF or PNG file, which are the formats that Tk supports."""
    drawing = current()
    if path not in drawing.images:
        with open(path, "rb") as file:
            data = file.read()
        if data.startswith(b"GIF8") and len(data) > 10:
            kind, (width, height) = "gif", struct.unpack_from("<HH", data, 6)
        elif data.startswith(b"\x89PNG") and len(data) > 24:
            kind, (width, height) = "png", struct.unpack_from(">II", data, 16)
        else:
            raise Refusal("turtle-image-format", file=path)
        address = f"data:image/{kind};base64,{binascii.b2a_base64(data, newline=False).decode()}"
        drawing.grow(len(address))
        drawing.images[path] = Image(f"image-{len(drawing.images)}", width, height, address)
    return drawing.images[path]
