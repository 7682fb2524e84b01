# Call another function

from urllib.error import HTTPError
from urllib.request import urlopen

# Functions call each other with URLs like this one. `figlet` draws big letters. Deploy it from the store first.
FIGLET = "http://gateway:8080/function/figlet"


def handle(event, context):
    text = event.query.get("text", "Hello!")
    try:
        response = urlopen(FIGLET, data=text.encode())
    except HTTPError as error:
        response = error  # The error response explains what went wrong.
    return {"statusCode": response.status, "body": response.read().decode()}
