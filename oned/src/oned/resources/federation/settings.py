"""What the FEDERATION vector of oned.conf means for a zone."""

from urllib.parse import urlsplit

from oned.config import Config
from oned.config.kinds import HostPorts, is_host
from oned.model.calls.call import Call
from oned.model.federation.membership import Role
from oned.model.zones import LOCAL_ZONE, Zone


def addresses(call: Call) -> tuple[str, ...]:
    """Return each ``host:port`` at which other zones reach this one.

    Unless they are configured, they use the hosts of the zone's servers, or else of its ENDPOINT.
    """
    settings = call.config.federation
    zone = call.view(Zone, call.zone_id)
    if settings.addresses:
        return settings.addresses
    urls = [server["ENDPOINT"] for server in zone.servers.values()]
    hosts = filter(is_host, map(_host, urls or [zone.template.get("ENDPOINT")]))
    bracketed = (f"[{host}]" if ":" in host else host for host in dict.fromkeys(hosts))
    return tuple(f"{host}:{settings.port}" for host in bracketed)[: HostPorts.MOST]


def _host(url: str) -> str:
    """Return a URL's host name, or "" if it has none or is invalid."""
    try:
        return urlsplit(url).hostname or ""
    except ValueError:
        return ""


def contradiction(config: Config, zone_id: int, role: Role) -> str:
    """Return a message if oned.conf's MODE and ZONE_ID contradict this role and ID, and else "".

    ZONE_ID 0 with any MODE but SLAVE fits every zone. These are the defaults, so a join needs no
    edit of the file.
    """
    mode = config.federation.mode
    wanted = config.federation.zone_id
    if (mode != "SLAVE" and wanted == LOCAL_ZONE) or (mode, wanted) == (role.upper(), zone_id):
        return ""
    return (
        f"{config.path}: FEDERATION has MODE = {mode} and ZONE_ID = {wanted}, which contradicts a"
        f" {role} zone with the ID {zone_id}. Set ZONE_ID = {LOCAL_ZONE} and MODE = STANDALONE,"
        " which fit every zone: 'onezone federation' changes its role and ID"
    )
