"""Reports a failure of DNS, and confirms that remembered addresses still belong to the servers.

A name's *remembered* addresses are the IPs from its last successful lookup, which are used while
DNS fails. Servers send each other their facts once a second.
"""

import time
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass
from functools import lru_cache
from urllib.parse import urlsplit

from oned.config import Environment
from oned.fitness.impairments import Finding, Severity, listed
from oned.fitness.probe import Probe
from oned.fitness.problems import PEER_NAMES
from oned.net.endpoint import is_own
from oned.net.resolver import HOSTS, NO_SUCH_NAME, SERVERS, is_address
from oned.raft.types import Configuration, Member

REFRESH_SECONDS = 5.0
FAILING_SECONDS = 3.0
"""How long the name of a running server must fail before that is reported."""

NEW_POD_SECONDS = 40.0
"""The same for "no such name" on Kubernetes, where CoreDNS caches a pod's absence for 30 s."""

OTHERS_SECONDS = 60.0
"""How long a failed lookup of a host or another zone is reported. These are not refreshed."""


@dataclass(frozen=True, slots=True)
class Facts:
    """What a server knows about addresses.

    Attributes:
        remembered: the addresses that it remembers for the members' API endpoints.
        own: of those that any server remembers, the ones at which it listens.
        pod_ip: a restarted pod has an address that nobody remembers.
    """

    remembered: tuple[str, ...] = ()
    own: tuple[str, ...] = ()
    pod_ip: str = ""


class Names(Probe[Facts]):
    """Keeps the members' names resolved, so that they are known before DNS fails.

    Args:
        listen_address: of this server's API port.
        dialled: returns the addresses at which a peer is connected and authenticated now.
    """

    name = "names"
    shares = Facts
    is_prompt = True

    def __init__(
        self,
        environment: Environment,
        listen_address: str,
        configuration: Callable[[], Configuration],
        dialled: Callable[[str], Collection[str]],
    ) -> None:
        self._environment = environment
        self._listen_address = listen_address
        self._configuration = configuration
        self._dialled = dialled
        self._peers: dict[str, Facts] = {}
        self._failing_since: dict[str, float] = {}

    def confirmed(self, host: str) -> list[str]:
        """Return the remembered addresses of ``host`` to which a client's credentials may be sent.

        ``host`` is the name in a member's API URL. With HTTPS, all are safe, because the
        certificate is verified. Otherwise the member must be connected at that address on the
        authenticated peer port, or have reported the address as its own.
        """
        remembered = SERVERS.remembered(host)
        members = [member for member in self._configuration().members if _api_host(member) == host]
        if members and all(member.endpoint.startswith("https:") for member in members):
            return list(remembered)
        proven: set[str] = set()
        for member in members:
            if member.name == self._environment.server_name:
                proven.update(filter(self._listens_at, remembered))
            proven.update(self._dialled(member.name), self._peers.get(member.name, Facts()).own)
        return [address for address in remembered if address in proven]

    def facts(self) -> Facts:
        """Return this server's facts about addresses, to send to its peers.

        They have the remembered addresses of the members' APIs, the known addresses at which this
        server listens, and its pod's IP.
        """
        hosts = map(_api_host, self._configuration().members)
        remembered = {address for host in hosts for address in SERVERS.remembered(host)}
        pod_ip = self._environment.pod_ip
        asked = remembered.union([pod_ip], *(facts.remembered for facts in self._peers.values()))
        return Facts(tuple(remembered), tuple(filter(self._listens_at, asked)), pod_ip)

    def hear(self, peer: str, facts: Facts) -> None:
        """Store a peer's facts. If DNS fails for the peer's names, map them to its pod's IP."""
        self._peers[peer] = facts
        if facts.pod_ip and (member := self._configuration().named(peer)):
            for host in _names(member):
                SERVERS.learn(host, facts.pod_ip)

    def judge(self, peers: Mapping[str, Facts]) -> Iterator[Finding]:
        """Store the peers' facts, refresh the members' names, and yield a finding if DNS fails.

        It is only a notice if just the names of hosts or other zones fail.
        """
        self._peers = dict(peers)
        members = self._configuration().members
        names = {host for member in members for host in _names(member)}
        for host in names if len(members) > 1 else ():
            SERVERS.refresh(host, max_age=1.0 if SERVERS.failure(host) else REFRESH_SECONDS)
        if failing := self._lasting_failures():
            reason = SERVERS.failure(min(failing))
            yield PEER_NAMES.found(f"cannot resolve {listed(failing)}: {reason}")
        elif others := {*SERVERS.failing(OTHERS_SECONDS), *HOSTS.failing(OTHERS_SECONDS)} - names:
            # Not a name that is gone: it may be that of a deleted server or host.
            reasons = {SERVERS.failure(host) or HOSTS.failure(host) for host in others}
            if reasons := reasons - {NO_SUCH_NAME, ""}:
                detail = f"cannot resolve the names of hosts or other zones: {min(reasons)}"
                yield PEER_NAMES.found(detail, severity=Severity.NOTICE)

    def _lasting_failures(self) -> list[str]:
        """Return the peers' DNS names that have failed to resolve for long enough to be reported.

        This also records when each began to fail. "No such name" does not count for a peer that is
        down: a dead pod's name is expected to be gone.
        """
        now = time.monotonic()
        before = self._failing_since
        lasting = set()
        self._failing_since = {}
        for member in self._configuration().members:
            if member.name == self._environment.server_name:
                continue
            is_alive = member.name in self._peers or self._dialled(member.name)
            for host in filter(SERVERS.failure, _names(member)):
                may_be_pod = self._environment.pod_name and SERVERS.failure(host) == NO_SUCH_NAME
                if is_alive or SERVERS.failure(host) != NO_SUCH_NAME:
                    since = self._failing_since[host] = before.get(host, now)
                    if now - since >= (NEW_POD_SECONDS if may_be_pod else FAILING_SECONDS):
                        lasting.add(host)
        return sorted(lasting)

    def _listens_at(self, address: str) -> bool:
        """Return True if ``address`` is an IP of this machine on which the API port listens."""
        listens = self._listen_address in ("0.0.0.0", "::", address)  # noqa: S104
        return listens and is_address(address) and is_own(address)


def _api_host(member: Member) -> str:
    return urlsplit(member.endpoint).hostname or ""


@lru_cache(maxsize=32)
def _names(member: Member) -> frozenset[str]:
    """Return the DNS names in a member's endpoints."""
    hosts = (_api_host(member), urlsplit(f"//{member.peer_endpoint}").hostname)
    return frozenset(host for host in hosts if host and not is_address(host))
