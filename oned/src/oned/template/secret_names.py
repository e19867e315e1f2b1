"""Recognizes the attributes whose names say that they hold a secret."""

import re

_NAME = re.compile(
    r"PASSW(OR)?D|PASSPHRASE|SECRET|CREDENTIAL|(PRIVATE|API|ACCESS)_?KEY|(^|_)(PASS|PSK|TOKEN)(_|$)"
)


def is_secret(name: str) -> bool:
    """Return True for a name such as DB_PASSWORD or API_KEY."""
    return _NAME.search(name) is not None
