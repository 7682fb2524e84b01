# Draw the Mandelbrot set
# mypy: allow-untyped-defs, allow-untyped-calls, disable-error-code="import-not-found,import-untyped,attr-defined"

import bramble
from PIL import Image

TILE = 40


def brightness(x, y):
    z = c = complex(x - 340, y - 159.5) / 140
    for step in range(1, 1000):
        z = z * z + c
        if abs(z) > 2:
            return min(255, step * 8)
    return 0


def draw_tile(corner):
    left, top = corner
    return [[brightness(left + x, top + y) for x in range(TILE)] for y in range(TILE)]


def handle(event, context):
    corners = [(x, y) for y in range(0, 320, TILE) for x in range(0, 480, TILE)]
    # bramble.map shares the work among all the Pis.
    tiles = bramble.map(draw_tile, corners)
    picture = Image.new("L", (480, 320))
    for corner, rows in zip(corners, tiles, strict=True):
        picture.paste(Image.frombytes("L", (TILE, TILE), bytes(sum(rows, []))), corner)
    return picture
