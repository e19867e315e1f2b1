"""Users of a zone on kind, and whether their passwords and tokens work."""

import json

from tests.e2e import onezones

_CONNECT = f"""
import json, xmlrpc.client
admin = open("/etc/one/auth/one_auth").read().strip()
user = xmlrpc.client.ServerProxy("http://localhost:{onezones.API_PORT}/RPC2").one.user
"""
_CREATE = """
for name in {names!r}:
    answer = user.allocate(admin, name, f"password-of-{{name}}", "", [])
    assert answer[0], answer
    session = f"{{name}}:password-of-{{name}}"
    answer = user.login(session, name, "", 36000, -1)
    assert answer[0], answer
    print(session, f"{{name}}:{{answer[1]}}")
"""
_TRY = "print(json.dumps([it for it in {sessions!r} if not user.info(it, -1)[0]]))"


def create(zone: onezones.Zone, *names: str) -> list[str]:
    """Create users, and return two sessions for each: with a password, and with a token."""
    return zone.python(zone.leader(), _CONNECT + _CREATE.format(names=names)).split()


def refused(zone: onezones.Zone, server: str, sessions: list[str]) -> list[str]:
    """Return the sessions that a server does not accept."""
    return list(json.loads(zone.python(server, _CONNECT + _TRY.format(sessions=sessions))))
