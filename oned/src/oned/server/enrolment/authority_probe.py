"""Finds out which servers serve the zone's CA, and reports if none does any more."""

import asyncio
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import suppress
from pathlib import Path

from oned.base.advice import KUBERNETES, LOCAL, PACKAGE
from oned.base.background import until_tick
from oned.base.errors import JoinError
from oned.config import Config, Environment
from oned.config.installation import installation_of
from oned.fitness import problems
from oned.fitness.impairments import Finding, Severity
from oned.fitness.probe import Probe
from oned.model.observed import Observed
from oned.net import pki
from oned.node import Node
from oned.server.enrolment import calls
from oned.server.probes.files import Background

PAUSE_SECONDS = 5.0

SEEN_FILE = "ca-seen"
"""In the state directory, once a server has served the CA. A zone whose certificates are issued by
hand never gets it."""

_LOOPBACK = {"0.0.0.0": "127.0.0.1", "::": "::1", "": "127.0.0.1"}  # noqa: S104 (not bound)


class Authority(Probe[bool]):
    """Asks the CA's port of this machine, since only root can see the CA's files.

    It shares whether the zone's CA answers there, and keeps ``observed.authorities`` current.

    Args:
        members: returns the names of the zone's servers.
    """

    name = "authority"
    shares = bool

    def __init__(
        self,
        config: Config,
        environment: Environment,
        platform: str,
        observed: Observed,
        members: Callable[[], Collection[str]],
    ) -> None:
        listening = config.peer.listen_address
        self.address = calls.Address(_LOOPBACK.get(listening, listening))
        self._trusted: Path = config.peer.directory / pki.AUTHORITY_CERTIFICATE
        self._seen_file = environment.var / SEEN_FILE
        self._name = environment.server_name
        # Without the package's unit, 'oned pki serve' may run only when it is needed.
        self._severity = None if platform == PACKAGE else Severity.NOTICE
        self._observed = observed
        self._members = members
        self._background: Background[tuple[bool, bool]] = Background()
        self._serves: bool | None = None
        self._was_seen = False

    async def run(self) -> None:
        """Call ``step`` every ``PAUSE_SECONDS``, until cancelled."""
        while True:
            await self.step()
            await asyncio.sleep(until_tick(PAUSE_SECONDS))

    async def step(self) -> None:
        """Ask the CA's port again. While it hangs, the last result stays."""
        if (result := await self._background.result(self._check)) is not None:
            self._serves, self._was_seen = result

    def facts(self) -> bool | None:
        """Return whether this server serves the CA, once that is known."""
        return self._serves

    def judge(self, peers: Mapping[str, bool]) -> Iterator[Finding]:
        """Yield a finding if the zone had a CA, and every member says that it serves none.

        A silent member may have it, and is listed as unreachable anyway.
        """
        answers = {**peers, self._name: self._serves}
        members = {name: answers.get(name) for name in self._members()}
        self._observed.authorities = frozenset(name for name, serves in members.items() if serves)
        if self._was_seen and set(members.values()) == {False}:
            text = "No server serves the zone's CA, so no certificate is renewed"
            yield problems.NO_AUTHORITY.found(text, severity=self._severity)

    def _check(self) -> tuple[bool, bool]:
        """Return whether the zone's CA answers here, and whether it ever has on any member.

        This blocks, and creates ``SEEN_FILE``.
        """
        serves = self._answers()
        if (serves or self._observed.authorities) and not self._seen_file.exists():
            with suppress(OSError):  # The next check tries again.
                self._seen_file.touch()
        return serves, self._seen_file.exists()

    def _answers(self) -> bool:
        """Return True if the port answers with a certificate that this server trusts."""
        try:
            context = calls.trusting(self._trusted.read_text())
            try:
                calls.get_authorities(self.address, context)
            except JoinError:
                calls.get_successions(self.address)  # After a rotation, this renews the port's.
                calls.get_authorities(self.address, context)
        except JoinError, OSError, ValueError:
            return False
        return True


def build(
    node: Node, observed: Observed, config: Config, environment: Environment
) -> list[Authority]:
    """Return the probe, or none for a pod, a local zone or a solo server, which need no port."""

    def members() -> list[str]:
        return [member.name for member in node.core.configuration.members]

    platform = installation_of(config, environment).platform
    if platform in (KUBERNETES, LOCAL) or config.federation.solo:
        return []
    return [Authority(config, environment, platform, observed, members)]
