"""Verifies a password with LDAP servers.

The functions block, and the module is imported at its first use.

``path`` is the LDAP configuration file. ``folder`` is its parent, against which a relative CA file
is resolved.
"""

import ssl
import warnings
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from itertools import takewhile
from pathlib import Path
from typing import Any

import structlog

from oned.agent.trust import client_context
from oned.base.errors import describe
from oned.config import ldap
from oned.resources.accounts.directory_users import Entry, normalize

with warnings.catch_warnings():
    warnings.simplefilter("ignore", DeprecationWarning)  # ldap3 uses old names of pyasn1
    import ldap3
    from ldap3.core.exceptions import LDAPException, LDAPStartTLSError
    from ldap3.utils.conv import escape_filter_chars

GROUPS_MAX = 4096

_BUSY = 51
_UNAVAILABLE = 52
_NO_TLS = (
    "it refuses StartTLS. Turn on TLS in the directory, or send passwords in clear text with"
    " ':encryption: false' in ldap_auth.conf"
)
_UNTRUSTED = (
    "its certificate is not accepted: {}. It must name :host, and a private CA must be the :ca_file"
    " of :encryption: :tls_options in ldap_auth.conf"
)
_log = structlog.get_logger()


class _TlsFailed(ConnectionError):
    """A server answers, but not with verified TLS. The text has the cause and the remedy."""


class _VerifiedTls(ldap3.Tls):  # type: ignore[misc]
    """Leaves the check of certificate and host name to the standard library.

    ``fault`` keeps the reason why it has failed, which ldap3 would bury in its own error's text.
    """

    def __init__(self, ca_file: Path | None) -> None:
        super().__init__()
        self._context = client_context(cafile=ca_file)
        self.fault = ""

    def wrap_socket(self, connection: Any, do_handshake: bool = False) -> None:
        """Replace the connection's socket with a TLS socket that verifies the server."""
        try:
            connection.socket = self._context.wrap_socket(
                connection.socket,
                server_hostname=connection.server.host,
                do_handshake_on_connect=do_handshake,
            )
        except ssl.SSLCertVerificationError as error:
            self.fault = _UNTRUSTED.format(error.verify_message.rstrip("."))
            raise


def verify(path: Path, name: str, password: str, *, with_outsiders: bool = False) -> Entry | None:
    """Return the user's entry, or None if every directory refuses the login.

    An *outsider* has the right password, but is not in the required ``:group``. If no directory
    admits them, ``with_outsiders`` returns an entry without groups instead of None.

    Raises:
        ConfigError: the file at ``path`` is invalid.
        ConnectionError: no directory accepted the login, and one could not be asked.
    """
    if not password:  # LDAP would treat it as an anonymous bind
        return None
    name, directories = ldap.load(path).select(name)
    is_complete = True
    outsider = None
    for replicas in directories:
        for server in replicas:
            try:
                entry = _ask(server, path.parent, name, password)
                if entry and not entry.is_outsider:
                    return entry
                outsider = outsider or entry
                break
            except (LDAPException, OSError) as error:
                _log.warning("LDAP server failed", host=server.host, error=describe(error))
        else:
            is_complete = False
    if not is_complete:
        raise ConnectionError("no server of a directory answered")
    return outsider if with_outsiders else None


def unreachable(path: Path) -> list[str]:
    """Probe each directory. Return the ``host:port`` of all servers of the unreachable ones.

    A directory is unreachable only if none of its servers answers. A fault of TLS follows the
    address, in parentheses.

    Raises:
        ConfigError: the configuration file at ``path`` is invalid.
    """
    directories = ldap.load(path)
    silent = set()
    for replicas in (*directories.order, *directories.by_pattern.values()):
        faults = list(takewhile(bool, (_fault(server, path.parent) for server in replicas)))
        if len(faults) == len(replicas):
            silent.update(faults)
    return sorted(silent)


def _fault(server: ldap.Server, folder: Path) -> str:
    """Return "" if the server answers an anonymous bind, and otherwise its address for a report.

    A refusal counts as an answer, unless the server is busy or unavailable. The configured
    ``:user`` is not used, because repeating a wrong password could lock that account.
    """
    address = f"{server.host}:{server.port}"
    try:
        with _connected(server, folder, is_anonymous=True) as link:
            link.bind()
            return address if link.result["result"] in (_BUSY, _UNAVAILABLE) else ""
    except _TlsFailed as error:
        return f"{address} ({error})"
    except LDAPException, OSError:
        return address


def _ask(server: ldap.Server, folder: Path, name: str, password: str) -> Entry | None:
    """Find a user on one server and bind with the password. Return the entry; None if refused.

    ``folder`` is the base for a relative CA file.

    Raises:
        ConnectionError: the search account's bind or a search fails, or the server is busy.
        LDAPException: the connection fails.
    """
    with _connected(server, folder) as link:
        if not link.bind():
            raise ConnectionError(f"the login of :user failed: {link.result['description']}")
        entry = _find(link, server, name)
        if entry and link.rebind(entry.dn, password.encode(), ldap3.SIMPLE):
            return entry
        if link.result["result"] in (_BUSY, _UNAVAILABLE):
            raise ConnectionError(link.result["description"])
        return None


@contextmanager
def _connected(server: ldap.Server, folder: Path, *, is_anonymous: bool = False) -> Iterator[Any]:
    """Open a connection with the configured encryption. The caller binds it."""
    method, ca_file = (tls.method, tls.tls_options.ca_file) if (tls := server.tls) else ("", None)
    verifier = _VerifiedTls(folder / ca_file if ca_file else None) if tls else None
    address = ldap3.Server(
        server.host,
        server.port,
        use_ssl=method == "simple_tls",
        tls=verifier,
        get_info=ldap3.NONE,
        connect_timeout=server.timeout,
    )
    link = ldap3.Connection(
        address,
        None if is_anonymous else server.user,
        None if is_anonymous else server.password and server.password.encode(),
        auto_referrals=False,  # they would carry the password to another server
        receive_timeout=server.timeout,
    )
    try:
        _open(link, verifier)
        yield link
    finally:
        with suppress(LDAPException, OSError):
            link.unbind()
        if link.socket:
            link.socket.close()


def _open(link: Any, verifier: _VerifiedTls | None) -> None:
    """Connect. With a ``verifier``, the connection has verified TLS afterwards.

    Raises:
        _TlsFailed: the server refuses StartTLS, or its certificate is not accepted.
        LDAPException: the connection fails.
    """
    try:
        link.open()
        # Ask ldap3, since a :host that is a URL overrides the method.
        if verifier and not link.server.ssl and not link.start_tls():
            raise _TlsFailed(_NO_TLS)
    except LDAPException as error:
        if verifier and verifier.fault:
            raise _TlsFailed(verifier.fault) from None
        if isinstance(error, LDAPStartTLSError) and link.result and link.result["result"]:
            raise _TlsFailed(_NO_TLS) from None
        raise


def _find(link: Any, server: ldap.Server, name: str) -> Entry | None:
    """Search for a user, and return their entry with its groups.

    Returns None unless exactly one entry matches. A user outside the required group gets no groups.
    """
    wanted = {server.user_field, server.user_group_field, "memberOf"} - {"dn"}
    matches = _search(link, server.base, server.user_field, name, sorted(wanted))
    # LDAP ignores extra spaces, which would give one person many accounts.
    if len(matches) != 1 or name.lower() not in map(
        str.lower, _values(matches[0], server.user_field)
    ):
        return None
    (user,) = matches

    def groups_below(base: str) -> frozenset[str]:
        """Return the normalized DNs of the user's groups below ``base``.

        With ``rfc2307bis``, return all of the user's ``memberOf`` values instead.
        """
        if server.rfc2307bis:
            return frozenset(map(normalize, _values(user, "memberOf")))
        return frozenset(
            normalize(group["dn"])
            for member in _values(user, server.user_group_field)[:1]
            for group in _search(link, base, server.group_field, member, [])
        )

    if server.group and normalize(server.group) not in groups_below(server.group):
        return Entry(user["dn"], frozenset(), None, server.mapping_key, None, is_outsider=True)
    groups = groups_below(server.group_base or server.base)
    admins = server.group_admin_group_dn
    is_admin = normalize(admins) in groups if admins else None
    return Entry(user["dn"], groups, is_admin, server.mapping_key, server.mapping_default)


def _search(link: Any, base: str, field: str, value: str, wanted: list[str]) -> list[Any]:
    """Return the entries below ``base`` whose ``field`` matches, with the ``wanted`` attributes.

    Raises:
        ConnectionError: the search failed, or its result is incomplete.
    """
    operator = ":=" if ":" in field else "="  # with a matching rule
    condition = f"({field}{operator}{escape_filter_chars(value)})"
    link.search(base, condition, attributes=wanted, size_limit=GROUPS_MAX)
    if link.result["result"]:  # a partial result would remove the user from groups
        raise ConnectionError(f"the search in {base} failed: {link.result['description']}")
    return [result for result in link.response if result["type"] == "searchResEntry"]


def _values(entry: Any, name: str) -> list[str]:
    """Return the values of a search result's attribute as text. "dn" gives the entry's DN."""
    if name == "dn":
        return [entry["dn"]]
    return [value.decode(errors="replace") for value in entry["raw_attributes"].get(name) or ()]
