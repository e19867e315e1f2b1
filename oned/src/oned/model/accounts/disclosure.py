"""Hides the secrets in a user's body, which are for oneadmin's group.

PASSWORD is the key of a service's tokens, and allows offline guessing; a login token is as
good as the password; TOKEN_PASSWORD signs the tokens of a user's virtual machines. Clients expect
the elements, so they stay, but empty.
"""

from __future__ import annotations

import re

from oned.model.access.callers import Caller
from oned.model.pools import xml
from oned.template import Template

TOKEN_PASSWORD = "TOKEN_PASSWORD"  # noqa: S105  # the name of an attribute

_CDATA = r"(?:<!\[CDATA\[.*?\]\]>)*"
_CREDENTIALS = re.compile(
    rf"<PASSWORD>{_CDATA}</PASSWORD>"
    rf"(?P<rest><AUTH_DRIVER>{_CDATA}</AUTH_DRIVER><ENABLED>[01]</ENABLED>)"
    r"(?P<tokens>(?:<LOGIN_TOKEN>.*?</LOGIN_TOKEN>)*)",
    re.DOTALL,
)
"""A regular expression, because a list may hold thousands of users and is not parsed."""

_TOKEN = re.compile(r"<TOKEN>(.*?)</TOKEN>", re.DOTALL)

_SIGNING = re.compile(rf"<{TOKEN_PASSWORD}>{_CDATA}</{TOKEN_PASSWORD}>", re.DOTALL)


def shown(caller: Caller, oid: int, body: str) -> str:
    """The body of user ``oid`` as ``caller``, who may see the user, may read it."""
    if caller.is_admin:
        return body
    is_own = oid == caller.uid and not caller.restricted
    # OneFlow finds out from the token in its answer that a session is restricted to a group.
    known = xml.escape(caller.token) if oid == caller.uid else ""

    def token(match: re.Match[str]) -> str:
        return match[0] if is_own or (known and match[1] == known) else "<TOKEN></TOKEN>"

    def credentials(match: re.Match[str]) -> str:
        tokens = _TOKEN.sub(token, match["tokens"])
        return f"<PASSWORD>{xml.cdata('')}</PASSWORD>{match['rest']}{tokens}"

    body, found = _CREDENTIALS.subn(credentials, body, count=1)
    assert found, "a user's body has no credentials where they are expected"
    return body if is_own else _without_signing(body)


def _without_signing(body: str) -> str:
    """Remove the element, but keep a user's text that looks like it.

    A regular expression that skips such text takes 20 ns for each character: two seconds of a list
    of 100 MB.
    """
    kept: list[str] = []
    start = at = 0  # never inside of a text
    while (found := body.find(f"<{TOKEN_PASSWORD}>", at)) >= 0:
        if body.rfind("<![CDATA[", at, found) > body.rfind("]]>", at, found):
            at = body.index("]]>", found)
        elif element := _SIGNING.match(body, found):
            kept.append(body[start:found])
            start = at = element.end()
        else:
            at = found + 1
    return "".join((*kept, body[start:]))


def keep_hidden(caller: Caller, oid: int, old: Template, new: Template) -> None:
    """Put back into ``new`` what ``caller`` could not see when it wrote a whole new template."""
    secret = old.get(TOKEN_PASSWORD)
    if secret and not caller.is_admin and oid != caller.uid and not new.get(TOKEN_PASSWORD):
        new.set(TOKEN_PASSWORD, secret)
