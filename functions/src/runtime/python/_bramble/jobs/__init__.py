"""`bramble.map` and `bramble.Executor` (docs/functions/parallel.md).

The caller packs a function and its settings into a *program*, and starts a job on its own replicas. Each item of that job is a chunk:

    {"program": "…", "items": […], "token": "…", …}  →  {"receipt": TOKEN, "results": […], "errors": {"POSITION": {…}}, …}

A worker that cannot reproduce the caller's state responds with `{"receipt": TOKEN, "declined": REASON}`, and the caller runs the chunk.

Every worker of every job imports these modules. They use `_json` and `_pickle` directly, because `json` and `pickle` import `re`.
"""

import sys

from _bramble import Mistake
from _bramble.texts import TEXTS

# Whether this interpreter runs items. It then runs nested maps itself, because the other cores are already busy.
is_worker = False
logged: set[str] = set()


def explained(kind: type[Exception], mistake: Mistake) -> Exception:
    """Returns an exception that the program can catch, and that the editor can translate."""
    values = {name: str(value) for name, value in mistake.values.items()}
    error = kind(TEXTS[mistake.key].format_map(values))
    vars(error)["i18n"] = f"python.{mistake.key}", values
    return error


def notice(key: str, **values: object) -> None:
    """Logs a text, unless this process has already done so."""
    text = TEXTS[key].format_map(values)
    if text not in logged and len(logged) < 100:
        logged.add(text)
        print(text, file=sys.stderr)
