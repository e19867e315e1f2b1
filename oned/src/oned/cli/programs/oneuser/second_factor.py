"""Logs in with a password and a second factor's code, as the web console's page does.

XML-RPC has no place for a code. The login's ticket is a session that the API accepts.
"""

import json
from dataclasses import replace
from http.cookies import SimpleCookie
from typing import Any
from urllib.parse import urlsplit

from oned.base.printable import printable
from oned.cli.client import Client, ClientError, kind_of_status

_COOKIE = "onezone_session"
_ANSWER_BYTES_MAX = 2**16


def log_in_with_code(client: Client, code: str) -> Client:
    """Use up ``code``, and return a client whose session is the ticket of the new login.

    ``client`` has the user's name and password.

    Raises:
        ClientError: the password or the code is refused, or the user has no second factor.
    """
    client = client.secured()  # The Origin header must name the scheme that is used.
    user, _, password = client.session.partition(":")
    asked, ticket = _post(client, "session", user=user, password=password)
    if ticket or "secret" in asked:
        raise ClientError(f"{user} has no second factor. Set one up in the web console")
    _, ticket = _post(client, "session/code", challenge=asked["challenge"], code=code)
    return replace(client, session=ticket)


def _post(client: Client, path: str, **content: str) -> tuple[dict[str, Any], str]:
    """Send one step of the login. Return the answer, and the ticket or "" if a code is asked for.

    Raises:
        ClientError: the answer has neither a ticket nor a challenge.
    """
    url = urlsplit(client.endpoint)
    host = url.netloc.rpartition("@")[2]
    headers = {"Host": host, "Origin": f"{url.scheme}://{host}", "X-OneZone-Console": "1"}
    body = json.dumps(content).encode()
    with client.answer("POST", f"/console/{path}", body, headers) as response:
        text = response.read(_ANSWER_BYTES_MAX)
    cookies = SimpleCookie()
    for header in response.headers.get_all("Set-Cookie", []):  # A proxy may add its own.
        cookies.load(header)
    try:
        answer = dict(json.loads(text))
    except ValueError, TypeError:
        answer = {}
    ticket = cookies[_COOKIE].value if _COOKIE in cookies else ""
    if not (ticket or "challenge" in answer):
        reason = answer.get("error") or f"{client.endpoint} answered {response.status}"
        raise ClientError(printable(str(reason)), kind=kind_of_status(response))
    return answer, ticket
