"""A Flask application, for Waitress or Gunicorn. A call's body is the number of seconds that it takes."""

# mypy: disable-error-code="import-not-found,import-untyped,untyped-decorator"

import os
import time

import flask
import waitress

VERSION = os.environ["VERSION"]
time.sleep(float(os.environ.get("START_DELAY", "0")))
app = flask.Flask(__name__)


@app.post("/")
def handle() -> str:
    time.sleep(float(flask.request.get_data()))
    return VERSION


if __name__ == "__main__":
    waitress.serve(app, host="0.0.0.0", port=5000)
