"""Keeps passwords from `getpass` out of error reports, which also reach the log and the teacher."""

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

MASK = "***"
# A shorter password is masked only where it stands alone or in quotes, because it could be part of any word.
MIN_DISTINCT_LENGTH = 4

entered: set[str] = set()


def adapt(module: "Any") -> None:
    if not hasattr(module, "getpass"):
        return  # The program has its own module of this name.
    ask = module.getpass

    def getpass(*arguments: object, **options: object) -> str:
        password: str = ask(*arguments, **options)
        entered.update({password, password.strip()} - {""})
        return password

    module.getpass = getpass


def masked(value: object) -> object:
    if not isinstance(value, str):
        return value
    if value in entered:
        return MASK
    for password in sorted(entered, key=len, reverse=True):
        value = value.replace(repr(password), repr(MASK))
        if len(password) >= MIN_DISTINCT_LENGTH:
            value = value.replace(password, MASK)
    return value


def remove_from(error: "BaseException | None") -> None:
    """Masks the passwords in an error and its causes. For example, `int(getpass())` quotes what was typed."""
    seen = set()
    while error is not None and id(error) not in seen:
        seen.add(id(error))
        error.args = tuple(map(masked, error.args))
        if isinstance(error, OSError) and error.filename:
            error.filename = masked(error.filename)
        error = error.__cause__ or error.__context__
