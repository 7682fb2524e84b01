# Paint a picture
# mypy: allow-untyped-defs, disable-error-code="import-not-found,import-untyped"

from PIL import Image, ImageDraw


def handle(event, context):
    picture = Image.new("RGB", (300, 200), "skyblue")
    draw = ImageDraw.Draw(picture)
    # The numbers are the left, top, right and bottom edges.
    draw.ellipse((210, 20, 270, 80), fill="gold")
    draw.rectangle((0, 150, 300, 200), fill="green")
    return picture
