"""Validates the names of objects, and passwords."""

NAME_LENGTH_MAX = 128
PASSWORD_LENGTH_MAX = 4096
"""The limit of a session string: nobody could log in with a longer password."""

_FORBIDDEN = frozenset("&|:\\\";/'#{}$<>\t\n\v\f\r")
_FORBIDDEN_IN_PASSWORD = frozenset("\t\n\v\f\r")


class Flaw(str):
    """OpenNebula's error message for an invalid name, with an everyday version in ``reason``."""

    __slots__ = ("reason",)
    reason: str

    @classmethod
    def of(cls, text: str, reason: str) -> Flaw:
        """Build a flaw from OpenNebula's error message and an everyday explanation."""
        flaw = cls(text)
        flaw.reason = reason
        return flaw


_SHORTER = f"Use at most {NAME_LENGTH_MAX} characters"


def check_name(name: str, *, also_forbidden: str = "") -> Flaw | None:
    """Return an error message if ``name`` is empty, too long or has a forbidden character.

    Return None for a valid name.
    """
    if not name:
        return Flaw.of("Invalid NAME, it cannot be empty", "A name is needed")
    for character in name[: NAME_LENGTH_MAX + 1]:
        if character in _FORBIDDEN or character in also_forbidden:
            reason = f"A name cannot contain {'spaces' if character.isspace() else character}"
            return Flaw.of(f"Invalid NAME, char '{character}' is not allowed", reason)
    if len(name) > NAME_LENGTH_MAX:
        return Flaw.of(f"Invalid NAME, max length is {NAME_LENGTH_MAX} chars", _SHORTER)
    return None


def check_length(name: str) -> Flaw | None:
    """Return an error message if ``name`` is too long, or else None.

    This replaces ``check_name`` for the kinds whose new objects may have any name.
    """
    if len(name) > NAME_LENGTH_MAX:
        return Flaw.of(f"NAME is too long; max length is {NAME_LENGTH_MAX} chars.", _SHORTER)
    return None


def check_password(password: str, minimum: int = 1) -> str | None:
    """Return an error message if the password has the wrong length, or forbidden whitespace.

    Return None for a valid password. The message never quotes the password. Inner spaces are the
    only ASCII whitespace allowed, because clients strip the line that they read from one_auth.
    """
    if not password:
        return "Invalid password, it cannot be empty"
    if len(password) > PASSWORD_LENGTH_MAX:
        return f"Invalid password, max length is {PASSWORD_LENGTH_MAX} chars"
    if len(password) < minimum:
        return f"Invalid password, min length is {minimum} chars"
    if password != password.strip(" "):
        return "Invalid password, it cannot begin or end with a space"
    for character in password:
        if character in _FORBIDDEN_IN_PASSWORD:
            return f"Invalid password, character '{character}' is not allowed"
    return None
