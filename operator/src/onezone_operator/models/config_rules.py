"""Rules for validating the oned.conf attributes that a user sets in spec.config.

``config_rules.json`` is generated from oned's declarations by ``make crds``. This module adds which
attributes are *owned* (only the operator sets them), and which are guarded (the administrator must
list them in the chart's ``allowed.config``).
"""

import functools
import re
from fnmatch import fnmatchcase
from importlib import resources

from pydantic import TypeAdapter

from onezone_operator.models.base import Model

_PORTS = "Services and probes depend on it; see spec.endpoint"
_OWNED = {
    **dict.fromkeys(("PORT", "SHARED_PORT", "LISTEN_ADDRESS", "PEER", "ADMIN"), _PORTS),
    **dict.fromkeys(("RAFT_LEADER_HOOK", "RAFT_FOLLOWER_HOOK"), "it routes clients to the leader"),
    "API_TLS": "use spec.tls",
    "ARCHIVE": "use spec.archive",
    "CLOUD_METRICS": "use spec.cloudMetrics",
    "CONSOLE/ENABLED": "use spec.console.enabled",
    "DB/BACKEND": "use spec.database.backend",
    **dict.fromkeys(("DB/PASSWD_FILE", "DB/CA_FILE", "DB/SHARED"), "use spec.database.mysql"),
    "FEDERATION": "it identifies the zone and its servers; see spec.federation",
    "HM_MAD": "use spec.events",
    "LDAP_AUTH_CONF": "use spec.ldap",
    "LOG/DEBUG_LEVEL": "use spec.logLevel",
    "LOG/SYSTEM": "pods log to standard error",
    **dict.fromkeys(
        ("ONEGATE_ENDPOINT", "ONEGATE_LISTEN_ADDRESS", "ONEGATE_PORT"), "use spec.oneGate"
    ),
    "MIN_PASSWORD_LENGTH": "use spec.minPasswordLength",
    "OIDC": "use spec.oidc",
    "RAFT/AUTO_TRANSFER": "use spec.raft.autoTransfer",
    "RAFT/BROADCAST_TIMEOUT_MS": "use spec.raft.heartbeatMs",
    "RAFT/ELECTION_TIMEOUT_MS": "use spec.raft.electionTimeoutMs",
    "RAFT/LIMIT_PURGE": "use spec.raft.logPurgeLimit",
    "RAFT/LOG_PURGE_TIMEOUT": "use spec.raft.logPurgeSeconds",
    "RAFT/LOG_RETENTION": "use spec.raft.logRetention",
    "RAFT/XMLRPC_TIMEOUT_MS": "use spec.raft.rpcTimeoutMs",
    "RETENTION": "use spec.retention",
    "STRICT_TOKEN_EXPIRY": "it has no effect",
    "TLS_PROXIES": "use spec.tls.proxies",
    "AUDIT": "use spec.audit",
    "STANDBY": "use spec.standby",
    "TRUSTED_PROXIES": "use spec.trustedProxies",
}

_GUARDED = (
    # Drivers and hooks are programs.
    "*_MAD",
    "*_HOOK",
    "DEFAULT_AUTH",
    # Paths that oned does not declare as such. DB/SERVER can be a socket.
    "*_DIR",
    "*_DIRS",
    "DB/SERVER",
    # These keep users from naming programs and files: EMULATOR, SOURCE, SAFE_DIRS.
    "DATASTORE_RESTRICTED_ATTR",
    "IMAGE_RESTRICTED_ATTR",
    "VM_RESTRICTED_ATTR",
)


class Rule(Model):
    """The valid values of an attribute, or of an item of a vector."""

    expected: str = "text"
    """Completes "NAME must be ..."."""
    pattern: str | None = None
    bounds: tuple[int, int] | None = None
    """The range of an integer."""
    unit: str | None = None
    """The unit of a size: B, K, M or G."""
    defaults: tuple[str, ...] = ()
    """The list that a repeated attribute replaces."""
    is_boolean: bool = False
    is_free: bool = False
    """oned only passes it on to clients, as text or as a vector with any items."""
    is_path: bool = False
    is_ranges: bool = False
    """A comma-separated list of integers and FIRST:LAST ranges."""
    is_repeated: bool = False
    is_secret: bool = False
    items: dict[str, Rule] | None = None
    """The items of a vector; None for a plain attribute."""

    def accepts(self, text: str) -> bool:
        """Return True if ``text`` fits this rule's pattern and numeric bounds, where it has
        them.
        """
        if self.pattern is not None and not re.fullmatch(self.pattern, text, re.ASCII):
            return False
        if self.bounds is not None:
            least, most = self.bounds
            ranges = [[text]]
            if self.is_ranges:
                ranges = [part.strip().split(":", 1) for part in text.split(",")] if text else []
            return all(
                all(re.fullmatch("-?[0-9]{1,20}", end) for end in ends)
                and least <= int(ends[0]) <= int(ends[-1]) <= most
                for ends in ranges
            )
        return True


@functools.cache
def load_rules() -> dict[str, Rule]:
    """Load ``config_rules.json`` once, and return its rules by attribute name."""
    text = resources.files(__package__).joinpath("config_rules.json").read_bytes()
    return TypeAdapter(dict[str, Rule]).validate_json(text)


def find_rule(path: str) -> Rule | None:
    """The rule of ``NAME`` or ``VECTOR/ITEM``; None if oned does not declare it."""
    name, _, item = path.partition("/")
    rule = load_rules().get(name)
    return (rule.items or {}).get(item) if rule is not None and item else rule


def find_owner(path: str) -> str | None:
    """Return a hint for the user if only the operator may set the attribute ``path``, or else None.

    The hint gives the reason, or the spec field to use instead, such as "use spec.tls".
    """
    return _OWNED.get(path) or _OWNED.get(path.partition("/")[0])


def find_guard(path: str) -> str | None:
    """The entry that ``allowed.config`` needs for this setting; None if it needs none."""
    for name in (path.partition("/")[0], path):
        if any(fnmatchcase(name, pattern) for pattern in _GUARDED):
            return name
    rule = find_rule(path)
    return path if rule is not None and rule.is_path else None
