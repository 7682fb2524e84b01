# Blink a light

from urllib.error import HTTPError
from urllib.request import urlopen

# `blink` flashes an LED connected to a GPIO pin. Deploy it from the store first, and check its page for what else it needs.
BLINK = "http://gateway:8080/function/blink"


def handle(event, context):
    # Add ?times=5 to blink five times.
    times = event.query.get("times", "3")
    try:
        response = urlopen(f"{BLINK}?times={times}")
    except HTTPError as error:
        response = error  # The error response explains what went wrong.
    return {"statusCode": response.status, "body": response.read().decode()}
