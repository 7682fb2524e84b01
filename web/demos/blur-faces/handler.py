# Blurs the faces in the request's picture, and returns a JPEG file.
# It misses faces that are small, covered or turned away, so check the result before you share it.
# mypy: disable-error-code="import-not-found,import-untyped"

from typing import Any

import cv2
import numpy

# Searching a smaller copy is much faster.
SEARCH_PIXELS = 1024

detector = cv2.CascadeClassifier(cv2.data.haarcascades + "haarcascade_frontalface_default.xml")


def handle(event: Any, context: Any) -> Any:
    try:
        picture = cv2.imdecode(numpy.frombuffer(event.body, numpy.uint8), cv2.IMREAD_COLOR)
    except cv2.error:
        picture = None
    if picture is None:
        return "Send a JPEG, PNG or WebP picture of up to 25 megapixels.", 400
    scale = max(1, max(picture.shape) / SEARCH_PIXELS)
    size = [max(1, round(side / scale)) for side in picture.shape[1::-1]]
    small = cv2.resize(picture, size, interpolation=cv2.INTER_AREA)
    faces = detector.detectMultiScale(cv2.cvtColor(small, cv2.COLOR_BGR2GRAY), 1.1, 4)
    for box in faces:
        x, y, width, height = (int(number * scale) for number in box)
        face = picture[y : y + height, x : x + width]
        # Shrinking the face to a few pixels discards its details for good.
        dots = cv2.resize(face, (5, 5), interpolation=cv2.INTER_AREA)
        face[:] = cv2.resize(dots, face.shape[1::-1], interpolation=cv2.INTER_CUBIC)
    jpeg = cv2.imencode(".jpg", picture)[1].tobytes()
    return jpeg, {"Content-Type": "image/jpeg", "X-Faces": str(len(faces))}
