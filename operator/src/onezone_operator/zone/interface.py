"""The operator's interface to a zone's servers.

``address`` is the server to call, and ``session`` is the caller's "user:password".
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Protocol

from onezone_operator.models.companions import ZoneAnswer
from onezone_operator.models.observed import BackupReport, ServerReport
from onezone_operator.models.zone_objects import Parameter
from onezone_operator.zone.failover import Failover


@dataclass(frozen=True, slots=True)
class ApiAddress:
    """Where to call a server's API.

    Attributes:
        address: its pod's IP address.
        host: the DNS name in its certificate.
        authority: PEM of the trusted CAs, or None for HTTP. An empty bundle trusts nothing.
        zone_id: the ID that its zone has in calls.
        failover: with it, calls go on to the server's successors as the leader.
        pods: the IP addresses of the zone's servers, by name, for ``failover``.
    """

    address: str
    host: str
    authority: str | None = None
    zone_id: int = 0
    failover: Failover | None = field(default=None, compare=False)
    pods: Mapping[str, str] = field(default_factory=dict, compare=False)


class ZoneApi(Protocol):
    """Calls to servers at their pods' addresses. Each call has a timeout."""

    async def read_reports(self, addresses: Mapping[str, str]) -> dict[str, ServerReport]:
        """Read ``/status`` concurrently from each server in ``addresses`` (name → IP address).

        Return the reports by name, without the servers that do not answer.
        """
        ...

    async def read_companion_access(self, address: ApiAddress, session: str) -> ZoneAnswer:
        """Read the zones' endpoints and serveradmin's credentials."""
        ...

    async def read_endpoint(self, address: ApiAddress, session: str) -> str:
        """Read the ENDPOINT in the zone's template."""
        ...

    async def read_data_migrations(self, address: ApiAddress, session: str) -> tuple[str, ...]:
        """Read the names of the unfinished data migrations."""
        ...

    async def set_endpoint(self, address: ApiAddress, session: str, *, endpoint: str) -> None:
        """Set the ENDPOINT in the zone's template, and keep its other attributes."""
        ...

    async def add_server(
        self, address: ApiAddress, session: str, *, name: str, endpoint: str, peer: str
    ) -> None:
        """Add a server, as a learner, through the leader at ``address``."""
        ...

    async def delete_server(self, address: ApiAddress, session: str, *, server_id: int) -> None:
        """Remove a server through the leader at ``address``."""
        ...

    async def transfer_leadership(
        self, address: ApiAddress, session: str, *, server_id: int
    ) -> int:
        """Transfer leadership to a server, or to the best one (-1). Return the new leader's ID."""
        ...

    async def keep_leader(
        self, address: ApiAddress, session: str, *, server_id: int, despite: Sequence[str]
    ) -> None:
        """Make server ``server_id`` the leader, and pin it despite the faults named in ``despite``.

        The server may already be the leader.
        """
        ...

    async def release_leader(self, address: ApiAddress, session: str) -> None:
        """Undo ``keep_leader``, so that a leader with faults may step down again. Idempotent."""
        ...

    async def promote_standby(self, address: ApiAddress, session: str, *, mode: str) -> None:
        """Promote a standby zone, through the leader at ``address``. Idempotent."""
        ...

    async def report_backup(
        self, address: ApiAddress, session: str, *, report: BackupReport
    ) -> None:
        """Tell the zone whether backups are failing, and when the next is overdue. Idempotent."""
        ...

    async def set_public_certificate(
        self, address: ApiAddress, session: str, *, pair: tuple[str, str] | None
    ) -> None:
        """Store a chain and its key as the public certificate, or remove it. Idempotent."""
        ...

    async def set_receiver(
        self, address: ApiAddress, session: str, *, name: str, url: str | None, source: str = ""
    ) -> None:
        """Store a receiver of notifications, or remove it if ``url`` is None."""
        ...

    async def hold_level(self, address: ApiAddress, session: str, *, held: bool) -> None:
        """Stop the zone level (the version of stored formats) from rising, or allow it again."""
        ...

    async def join_federation(
        self, address: ApiAddress, session: str, *, token: str, keep_accounts: bool = False
    ) -> None:
        """Make the zone a slave of the master that issued ``token``. It can be repeated."""
        ...


class ObjectApi(Protocol):
    """What the reconciliation of fixtures needs from the servers."""

    async def read_reports(self, addresses: Mapping[str, str]) -> dict[str, ServerReport]:
        """Read ``/status`` concurrently from each server in ``addresses`` (name → IP address).

        Return the reports by name, without the servers that do not answer.
        """
        ...

    async def call(self, address: ApiAddress, method: str, *parameters: Parameter) -> Any:
        """Make any XML-RPC call, and return its value."""
        ...
