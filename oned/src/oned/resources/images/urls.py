"""Removes the secrets from an image's URL."""

import re

_URL = re.compile(r"(\W{0,8}[A-Za-z0-9+]{1,16}://)([^/?#]*)(.*)", re.DOTALL)


def without_secrets(path: str) -> str:
    """Return a URL without its user, password, parameters, query and fragment.

    Returns ``<scheme>://***`` if it is unclear where the password ends. A ``path`` that is no URL
    is returned unchanged.
    """
    match = _URL.fullmatch(path)
    if not match:
        return path
    scheme, authority, rest = match.groups()
    if ":" in authority and "@" in rest:
        # The password may have an unescaped "/", "?" or "#", so no part is known to be safe.
        return f"{scheme}***"
    return scheme + authority.rpartition("@")[2] + re.split("[?#;]", rest, maxsplit=1)[0]
