"""`bramble.map` and `bramble.Executor` (docs/functions/parallel.md).

The caller packs a function into a *task*, and starts a job on its own replicas. Each item of that job is a chunk:

    {"task": "…", "calls": [[arguments, keywords], …]}  →  {"results": […], "errors": {"POSITION": {…}}}
"""

from _bramble import Mistake
from _bramble.texts import TEXTS

# Whether this interpreter runs items. It then runs nested maps itself, because the other cores are already busy.
is_worker = False


def explained(kind: type[Exception], mistake: Mistake) -> Exception:
    """Returns an exception that the program can catch, and that the editor can translate."""
    values = {name: str(value) for name, value in mistake.values.items()}
    error = kind(TEXTS[mistake.key].format_map(values))
    vars(error)["i18n"] = f"python.{mistake.key}", values
    return error
