"""Serves function/handler.py with Flask, following the conventions of `python3-http` or `python3-flask`.

Usage: on_flask.py TEMPLATE PORT, in the folder that contains `function`.
"""

import importlib
import os
import sys
from types import SimpleNamespace
from typing import Any

# The type checker runs without these packages.
flask: Any = importlib.import_module("flask")
waitress: Any = importlib.import_module("waitress")

sys.path.insert(0, os.getcwd())
handler: Any = importlib.import_module("function.handler")


def from_dictionary(result: dict[str, Any]) -> tuple[Any, Any, Any]:
    """Converts a dictionary with `body`, `statusCode` and `headers` to a Flask response."""
    body, headers = result.get("body", ""), result.get("headers", {})
    is_binary = isinstance(headers, dict) and headers.get("Content-type") == "application/octet-stream"
    if not is_binary:
        body = flask.jsonify(body) if type(body) is dict else str(body)
    return body, result.get("statusCode", 200), list(headers.items()) if isinstance(headers, dict) else headers


def with_event(**_: str) -> Any:
    """Calls a `python3-http` handler."""
    sent = flask.request
    event = SimpleNamespace(body=sent.get_data(), headers=sent.headers, method=sent.method, query=sent.args, path=sent.path)
    result = handler.handle(event, SimpleNamespace(hostname=os.environ.get("HOSTNAME", "localhost")))
    if result is None:
        return ""
    return from_dictionary(result) if type(result) is dict else result


def with_body(**_: str) -> Any:
    """Calls a `python3-flask` handler."""
    is_raw = os.environ.get("RAW_BODY", "").lower() in ("true", "1")
    return handler.handle(flask.request.get_data(as_text=not is_raw))


def error_page(error: Any) -> Any:
    """Marks the responses that Flask generates for unhandled exceptions."""
    return "", error.code, {"X-Error-Page": "1"}


view, methods = {
    "python3-http": (with_event, ["GET", "POST", "PUT", "PATCH", "DELETE"]),
    "python3-flask": (with_body, ["GET", "POST"]),
}[sys.argv[1]]
app = flask.Flask("wrapper")
for rule in ("/", "/<path:rest>"):
    app.add_url_rule(rule, view_func=view, methods=methods)
for status in (400, 405, 500):
    app.register_error_handler(status, error_page)
waitress.serve(app, host="127.0.0.1", port=int(sys.argv[2]))
