"""Provides Flask's `request`, `jsonify`, `abort` and the rest to handlers that have imported Flask."""

import io
import sys

from _bramble import folder
from _bramble.request import parse, unquoted
from _bramble.response import respond

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

app: "Any" = None


def within_request(head: str, body: bytes, call: "Callable[[], object]", unwraps: bool) -> tuple[str, bytes]:
    global app
    if not hasattr(sys.modules["flask"], "Flask"):
        return respond(call(), unwraps)
    app = app or sys.modules["flask"].Flask("function", root_path=folder, instance_path=folder, static_folder=None)
    method, path, query, headers = parse(head)
    environment: dict[str, Any] = {}
    for name, value in headers:
        key = name.upper().replace("-", "_")
        key = key if key == "CONTENT_TYPE" else "HTTP_" + key
        environment[key] = f"{environment[key]}, {value}" if key in environment else value
    environment |= {
        "REQUEST_METHOD": method,
        "SCRIPT_NAME": "",
        "PATH_INFO": unquoted(path).decode("latin-1"),
        "QUERY_STRING": query,
        "CONTENT_LENGTH": str(len(body)),
        "SERVER_NAME": "localhost",
        "SERVER_PORT": "8080",
        "SERVER_PROTOCOL": "HTTP/1.1",
        "wsgi.url_scheme": "http",
        "wsgi.input": io.BytesIO(body),
        "wsgi.errors": sys.stderr,
    }
    refusal = sys.modules["werkzeug.exceptions"].HTTPException
    with app.request_context(environment):
        try:
            result = call()
        except refusal as error:
            result = error
        return respond(result.get_response() if isinstance(result, refusal) else result, unwraps)
