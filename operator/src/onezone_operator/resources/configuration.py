"""Builds the servers' oned.conf, and the ConfigMap that holds it.

Grammar and attributes are OpenNebula's, with additions such as PEER and ADMIN.
"""

from collections.abc import Mapping, Sequence

from onezone_operator import naming
from onezone_operator.models.observed import Manifest
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.zone_config import Setting, parse_settings
from onezone_operator.resources.archive import render_archive
from onezone_operator.resources.cloud_metrics import render_cloud_metrics
from onezone_operator.resources.metadata import build_metadata, digest
from onezone_operator.resources.mysql import render_mysql
from onezone_operator.resources.oidc import render_oidc
from onezone_operator.resources.standby import render_standby

_LOG_LEVELS = {"error": 0, "warning": 1, "info": 2, "debug": 3}
_IDENTITY = 'MODE = "STANDALONE", ZONE_ID = 0, SERVER_ID = "AUTO", MASTER_ONED = ""'
"""Fits every zone, also a federated one: the database has its role and ID."""
_POINTER = "# The servers read the complete file from Secret"


def build_oned_conf(zone: OneZone) -> str:
    """Return the text of the ConfigMap's oned.conf: ``zone.oned_conf``, or else one from the spec.

    It is the same for all servers. What differs between them is in their environment.
    """
    if zone.oned_conf is not None:
        return zone.oned_conf
    return render_oned_conf(zone, parse_settings(zone.spec.config))


def is_config_secret(zone: OneZone) -> bool:
    """Whether pods mount oned.conf from the Secret instead of the ConfigMap."""
    return build_oned_conf(zone).startswith(_POINTER)


def render_oned_conf(
    zone: OneZone, settings: Sequence[Setting], *, secret_version: str = ""
) -> str:
    """Render oned.conf: the operator's attributes, followed by the user's ``settings``.

    Args:
        zone: the zone.
        settings: validated; those that still refer to a Secret are left out.
        secret_version: of the Secret that holds the complete file. It goes into the first line, so
            that the ConfigMap alone determines the pod template.
    """
    plain = _ldap(zone, settings)
    vectors: dict[tuple[str, int], list[str]] = {}
    for setting in settings:
        if isinstance(setting.value, str):
            name, _, item = setting.path.partition("/")
            escaped = setting.value.replace('"', '\\"')
            target = vectors.setdefault((name, setting.position), []) if item else plain
            target.append(f'{item or name} = "{escaped}"')
    if not zone.spec.console.enabled:
        vectors.setdefault(("CONSOLE", 0), []).append('ENABLED = "NO"')
    # oned reads only the first vector of a name, so these items join the operator's.
    shared = {
        name: "".join(f", {item}" for item in vectors.pop((name, 0), ()))
        for name in ("LOG", "DB", "RAFT")
    }
    lines = plain + [f"{name} = [ {', '.join(items)} ]" for (name, _), items in vectors.items()]
    secret = naming.config_secret_name(zone.name)
    head = f"{_POINTER} {secret}, version {secret_version}.\n" if secret_version else ""
    return head + _own_attributes(zone, shared) + "".join(f"{line}\n" for line in lines)


def _own_attributes(zone: OneZone, shared: Mapping[str, str]) -> str:
    """Render the part of oned.conf that the operator sets.

    ``shared`` has the user's rendered items to append to the vectors LOG, DB and RAFT.
    """
    address = naming.ANY_ADDRESS[zone.address_type]
    for_clients = naming.ANY_ADDRESS["IPv6"] if zone.has_second_family else address
    events = f'HM_MAD = [ ARGUMENTS = "-p {naming.EVENTS_PORT} -b {for_clients}" ]\n'
    raft = zone.spec.raft
    # The default is left out: any change of the text would restart the servers of existing zones.
    transfers = "" if raft.auto_transfer else ', AUTO_TRANSFER = "NO"'
    route = naming.leader_slice_name(zone.name)
    return f"""\
# Made by {naming.OPERATOR} from the OneZone {zone.name}; changes made here are undone.
LOG = [ SYSTEM = "std", DEBUG_LEVEL = {_LOG_LEVELS[zone.spec.log_level]}{shared["LOG"]} ]
LISTEN_ADDRESS = "{for_clients}"
PORT = {naming.API_PORT}
DB = [ BACKEND = "{zone.spec.database.backend}"{render_mysql(zone)}{shared["DB"]} ]
FEDERATION = [ {_IDENTITY}{_advertised(zone)} ]
RAFT = [
    LIMIT_PURGE = {raft.log_purge_limit},
    LOG_RETENTION = {raft.log_retention},
    LOG_PURGE_TIMEOUT = {raft.log_purge_seconds},
    ELECTION_TIMEOUT_MS = {raft.election_timeout_ms},
    BROADCAST_TIMEOUT_MS = {raft.heartbeat_ms},
    XMLRPC_TIMEOUT_MS = {raft.rpc_timeout_ms}{transfers}{shared["RAFT"]}
]
PEER = [ LISTEN_ADDRESS = "{address}", PORT = {naming.PEER_PORT}, DIRECTORY = "/etc/one/peers" ]
ADMIN = [ LISTEN_ADDRESS = "{address}", PORT = {naming.ADMIN_PORT} ]
{_api_tls(zone)}\
{_onegate(zone)}\
{_proxies(zone)}\
{_password_length(zone)}\
{_token_expiry(zone)}\
{render_oidc(zone)}\
{render_cloud_metrics(zone)}\
{_retention(zone)}\
{_audit(zone)}\
{render_archive(zone)}\
{render_standby(zone)}\
{events if zone.spec.has_events else ""}\
RAFT_LEADER_HOOK = [ COMMAND = "kubernetes", ARGUMENTS = "leader {route} {naming.API_PORT}" ]
RAFT_FOLLOWER_HOOK = [ COMMAND = "kubernetes", ARGUMENTS = "follower {route} {naming.API_PORT}" ]
"""


def _advertised(zone: OneZone) -> str:
    """Return ``, ADDRESSES = "..."`` for the vector FEDERATION, or "" without ``spec.federation``.

    Other zones call that address, which is by default the leader Service's.
    """
    if (federation := zone.spec.federation) is None:
        return ""
    service = f"{naming.leader_service_name(zone.name)}.{zone.namespace}.svc"
    address = federation.address or f"{service}:{naming.FEDERATION_PORT}"
    return f', ADDRESSES = "{address}"'


def _onegate(zone: OneZone) -> str:
    """Return the ONEGATE_ENDPOINT line, or "" without ``spec.oneGate``."""
    gate = zone.spec.one_gate
    return f'ONEGATE_ENDPOINT = "{gate.endpoint}"\n' if gate else ""


def _proxies(zone: OneZone) -> str:
    """Return the lines for ``spec.trustedProxies`` and ``spec.tls.proxies``, if they are set."""
    lists = {"TRUSTED_PROXIES": zone.spec.trusted_proxies, "TLS_PROXIES": zone.spec.tls.proxies}
    return "".join(f'{name} = "{" ".join(items)}"\n' for name, items in lists.items() if items)


def _password_length(zone: OneZone) -> str:
    """Return the MIN_PASSWORD_LENGTH line, or "" without ``spec.minPasswordLength``."""
    length = zone.spec.min_password_length
    return f"MIN_PASSWORD_LENGTH = {length}\n" if length else ""


def _token_expiry(zone: OneZone) -> str:
    """Return the STRICT_TOKEN_EXPIRY line that servers of 0.7 had, so that they stay strict."""
    is_strict = zone.spec.strict_token_expiry
    if not zone.may_run_0_7 or (is_strict is None and zone.spec.profile is None):
        return ""
    return f"STRICT_TOKEN_EXPIRY = {'NO' if is_strict is False else 'YES'}\n"


def _audit(zone: OneZone) -> str:
    """Return the AUDIT line, or "" without ``spec.audit``."""
    if (audit := zone.spec.audit) is None:
        return ""
    enabled = "YES" if audit.enabled else "NO"
    return f"AUDIT = [ ENABLED = {enabled}, DAYS = {audit.days}, SIZE_MB = {audit.size_mb} ]\n"


def _retention(zone: OneZone) -> str:
    """Return the RETENTION line, or "" without ``spec.retention``."""
    if zone.spec.retention is None:
        return ""
    items = (f"{name.upper()} = {days}" for name, days in zone.spec.retention)
    return f"RETENTION = [ {', '.join(items)} ]\n"


def _ldap(zone: OneZone, settings: Sequence[Setting]) -> list[str]:
    """Return the lines for ``spec.ldap``, if any. A DEFAULT_AUTH in ``settings`` has priority."""
    if zone.spec.ldap is None:
        return []
    lines = [f'LDAP_AUTH_CONF = "{naming.LDAP_DIRECTORY}/ldap_auth.conf"']
    if zone.spec.ldap.create_users and all(it.path != "DEFAULT_AUTH" for it in settings):
        lines.append('DEFAULT_AUTH = "ldap"')
    return lines


def _api_tls(zone: OneZone) -> str:
    """Return the API_TLS line, or "" if the API serves only HTTP."""
    if zone.api.protocols == "HTTP":
        return ""
    names = {
        "CERTIFICATE": naming.TLS_CERTIFICATE_KEY,
        "KEY": naming.TLS_PRIVATE_KEY,
        "CA": naming.AUTHORITY_KEY,
    }
    items = [f'{item} = "{naming.TLS_DIRECTORY}/{name}"' for item, name in names.items()]
    if zone.api.server_scheme == "http":
        items.append('ALLOW_HTTP = "yes"')
    if seconds := zone.spec.tls.hsts_max_age_seconds:
        items.append(f"HSTS_MAX_AGE = {seconds}")
    return f"API_TLS = [ {', '.join(items)} ]\n"


def config_digest(zone: OneZone) -> str:
    """Return the hash of oned.conf for the pod template, so that a change causes a rollout."""
    return digest(build_oned_conf(zone))


def build_config_map(zone: OneZone, *, bootstrap: str, forced_bootstrap: str = "") -> Manifest:
    """Build the ConfigMap.

    Args:
        zone: the zone.
        bootstrap: the server that may create the zone's database, empty once it exists.
        forced_bootstrap: what ``onedb prepare`` does before a server starts, as JSON.
    """
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": build_metadata(zone, naming.config_map_name(zone.name)),
        "data": {
            naming.CONFIG_KEY: build_oned_conf(zone),
            naming.BOOTSTRAP_KEY: bootstrap,
            **({naming.FORCED_BOOTSTRAP_KEY: forced_bootstrap} if forced_bootstrap else {}),
        },
    }
