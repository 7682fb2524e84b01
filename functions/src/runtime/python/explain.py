# Says what went wrong in words for beginners. Compiled at a function's first error, in the names of serve.py.


def closest(name, names):
    import difflib

    return next(iter(difflib.get_close_matches(name, [known for known in names if known != name], 1)), None)


def explain(error, frame):
    text = str(error)
    quoted = text.split("'")
    # What the message has in its first and in its last quotes.
    first, last = (quoted[1], quoted[-2]) if len(quoted) > 2 else ("", "")
    if isinstance(error, TabError):
        return "this line is indented with a mix of tabs and spaces. Use only spaces."
    if isinstance(error, IndentationError):
        return f"the indentation is wrong: {error.msg}. Lines in the same block must start in the same column."
    if isinstance(error, SyntaxError):
        more = ". Check this line and the one before it for a missing bracket, quote or colon." if error.msg == "invalid syntax" else ""
        return f"syntax error: {error.msg}{more}"
    if isinstance(error, UnboundLocalError):
        return f"`{first}` has no value yet. To change a variable defined outside the function, start the function with `global {first}`."
    if isinstance(error, SystemExit) or first in ("exit", "quit"):
        return "a function cannot exit the program. Use `return` to finish the call."
    if isinstance(error, NameError):
        if first in getattr(sys, "stdlib_module_names", ()):
            return f"`{first}` is not defined. Add `import {first}` at the top of the file."
        meant = closest(first, {*frame.f_locals, *frame.f_globals, *frame.f_builtins})
        more = f"Did you mean `{meant}`?" if meant else "If you meant it as text, put it in quotes."
        return f"`{first}` is not defined. {more}"
    if isinstance(error, ModuleNotFoundError):
        more = " Use `urllib.request` to call other servers." if error.name == "requests" else ""
        return f"the module `{error.name}` is not available. You can only import Python's standard library and the function's own files.{more}"
    if isinstance(error, AttributeError) and last:
        if first == "NoneType":
            return f"the value before `.{last}` is None."
        meant = closest(last, dir(getattr(error, "obj", None)))
        more = f" Did you mean `{meant}`?" if meant else ""
        return f"{text}.{more}"
    if isinstance(error, KeyError):
        return f"the key {text} does not exist. Use `.get({text})` to get None for a missing key."
    if isinstance(error, IndexError):
        return "the index is out of range. The first item has index 0."
    if isinstance(error, ZeroDivisionError):
        return "a number cannot be divided by zero."
    if isinstance(error, RecursionError):
        return "a function keeps calling itself and never stops."
    if isinstance(error, MemoryError):
        return "there is not enough memory. Use less data at a time, or raise the function's memory limit."
    if isinstance(error, EOFError) and "reading a line" in text:
        return "`input()` does not work in a function. Read the input from `event.body`."
    if isinstance(error, FileNotFoundError):
        return f"the file `{error.filename}` does not exist."
    if isinstance(error, OSError) and error.errno == 28:
        return "there is no space left for files. Files in /tmp can use up to half of the function's memory limit."
    if isinstance(error, OSError) and error.errno in (13, 30) and error.filename:
        return f"`{error.filename}` is not writable. Use /tmp for temporary files, or `from bramble import kv` to store data."
    if isinstance(error, ValueError) and "invalid literal for int()" in text:
        return f"'{last}' is not a whole number."
    if isinstance(error, ValueError) and "convert string to float" in text:
        return f"'{last}' is not a number."
    if isinstance(error, TypeError):
        if "argument" in text and ("missing" in text or "takes" in text):
            if text.startswith("handle()"):
                return f"{text}. Define it as `def handle(event, context):`"
            return f"a function was called with the wrong arguments: {text}."
        if "concatenate" in text or "unsupported operand" in text:
            if "bytes" in text:
                return "a string and bytes cannot be combined. Use `.decode()` to turn bytes into a string, as in `event.body.decode()`."
            if "str" in text:
                return "a string and a number cannot be combined. Use `str()` to turn a number into a string, or `int()` to turn a string into a number."
        if "'NoneType'" in text:
            return f"a value is unexpectedly None: {text}."
    # What people write themselves says enough.
    return text if text and type(error) in (Exception, RuntimeError) else f"{type(error).__name__}: {text}"
