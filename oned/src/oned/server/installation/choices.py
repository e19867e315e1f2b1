"""What the user of ``oned bootstrap`` or ``oned join`` has chosen in place of the defaults."""

from dataclasses import dataclass
from urllib.parse import urlsplit

from oned.base.errors import JoinError
from oned.config import Environment
from oned.net import pki
from oned.server.installation import network


@dataclass(frozen=True, slots=True)
class Choices:
    """The options of both commands. Creating it raises ``OnedError`` if one is invalid.

    Attributes:
        name: the server's name in the zone.
        address: its own address or DNS name, for the other servers.
        interface: for the floating IP.
        ignored: the checks that only warn.
    """

    name: str | None = None
    address: str | None = None
    interface: str | None = None
    ignored: tuple[str, ...] = ()

    def __post_init__(self) -> None:
        if self.name is not None and pki.server_name(self.name) == "ca":
            raise JoinError("a server cannot be named ca, since that is the file of the zone's CA")
        if self.address is not None and not network.is_certifiable(self.address.strip("[]")):
            raise JoinError(f'--address "{self.address}": must be an IP address or a host name')

    def host(self, environment: Environment) -> str:
        """Return the chosen address, else the host in ONED_SERVER_ENDPOINT, else ""."""
        configured = (
            urlsplit(environment.server_endpoint).hostname if environment.is_located else ""
        )
        host = (self.address or configured or "").strip("[]").lower()
        return str(network.as_ip(host) or host)
