"""Runs a server's health probes. One that fails is skipped, and cannot harm the server.

A probe returns findings: impairments, which make the server less fit to lead, and problems, which
are only reported. Its facts are data that it shares with the same probe on other servers.
"""

import asyncio
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import cache
from typing import Any

import msgspec
import structlog

from oned.base.advice import Installation
from oned.base.background import Retry
from oned.base.errors import StorageError
from oned.fitness import impairments, problems, remedies
from oned.fitness.impairments import Finding
from oned.fitness.probe import FACTS_BYTES, Probe
from oned.fitness.reports import FitnessReport

RESTART_SECONDS = 5.0
FINDINGS_MAX = 32
PROBLEMS_MAX = 64

_ALWAYS_CREDIBLE = {
    impairments.DESCRIPTORS.name,
    impairments.DATABASE.name,
    impairments.CLOCK.name,
    problems.CLOCK_HELD.name,
    problems.WRITES_STALLED.name,
}
"""These are found without opening a file or a socket."""

_decoder: Callable[[Any], msgspec.msgpack.Decoder[Any]] = cache(msgspec.msgpack.Decoder)

_log = structlog.get_logger()


class Assessment:
    """This server's verdict on itself.

    Attributes:
        findings: its impairments, the most severe first.
        problems: what else its probes find, which never moves the leader.
        facts: what its probes share, encoded.
    """

    def __init__(self, installation: Installation | None = None, server: str = "") -> None:
        """Fit the remedies to ``installation``, and to this server's name."""
        self._installation = installation or Installation()
        self._server = server
        self.findings: tuple[Finding, ...] = ()
        self.problems: tuple[Finding, ...] = ()
        self.facts: dict[str, bytes] = {}
        self.probes: list[Probe[Any]] = []
        self._since: dict[str, float] = {}
        self._errors: dict[str, str] = {}

    async def run(self, probe: Probe[Any]) -> None:
        """Do a probe's background work. If the database fails, pause and raise ``Retry``."""
        try:
            await probe.run()
        except StorageError:  # the store has reported it
            await asyncio.sleep(RESTART_SECONDS)
            raise Retry from None

    def renew(
        self, now: float, known: Iterable[Finding], peers: Mapping[str, FitnessReport]
    ) -> None:
        """Run all probes, replace ``facts``, ``findings`` and ``problems``, and log the changes.

        ``known`` has further findings that need no probe. A finding counts only once it has lasted
        for the minimum time of its kind.
        """
        findings = list(known)
        self.facts = {}
        for probe in self.probes:
            try:
                if (facts := probe.facts()) is not None:
                    self._share(probe, msgspec.msgpack.encode(facts))
                findings += probe.judge(_decoded(probe, peers))
            except Exception as error:  # noqa: BLE001 (one probe must not stop the others)
                self._log_failure(probe, error)
        findings = self._credible(findings)
        self._since = {finding.name: self._since.get(finding.name, now) for finding in findings}
        lasting = [
            self._fitted(finding)
            for finding in findings
            if now - self._since[finding.name] >= problems.ALL[finding.name].after_seconds
        ]
        before = {finding.name for finding in self.findings}
        lasting.sort(key=lambda finding: -finding.severity)
        own = [finding for finding in lasting if finding.name in impairments.ALL]
        others = [finding for finding in lasting if finding.name not in impairments.ALL]
        self.findings = tuple(own[:FINDINGS_MAX])
        self._log_changes(before)
        self._set_problems(tuple(others[:PROBLEMS_MAX]))

    def _fitted(self, finding: Finding) -> Finding:
        """Return ``finding`` with the remedy for this server's platform."""
        remedy = remedies.fit(finding.name, finding.remedy, self._installation, self._server)
        return replace(finding, remedy=remedy)

    def _credible(self, findings: list[Finding]) -> list[Finding]:
        """Return the findings, without new ones that a lack of file descriptors may have caused."""
        if all(finding.name != impairments.DESCRIPTORS.name for finding in findings):
            return findings
        kept = {finding.name for finding in (*self.findings, *self.problems)} | _ALWAYS_CREDIBLE
        return [finding for finding in findings if finding.name in kept]

    def _set_problems(self, current: tuple[Finding, ...]) -> None:
        """Replace the problems, and log those that have begun or ended."""
        before = {finding.name for finding in self.problems}
        self.problems = current
        for finding in current:
            if finding.name not in before:
                log = _log.warning if finding.severity else _log.info
                log(
                    "a problem has begun",
                    problem=finding.name,
                    detail=finding.detail,
                    remedy=finding.remedy,
                )
        for name in sorted(before - {finding.name for finding in current}):
            _log.info("a problem has ended", problem=name)

    def renew_facts(self, probe: Probe[Any]) -> None:
        """Ask one probe for its current facts, and store them in ``facts``."""
        with self._guarded(probe):
            self._share(probe, msgspec.msgpack.encode(probe.facts()))

    def hear(self, peer: str, report: FitnessReport) -> None:
        """Pass a peer's facts to the probes that want them on arrival (``is_prompt``)."""
        for probe in self.probes:
            if probe.is_prompt:
                with self._guarded(probe):
                    for facts in _decoded(probe, {peer: report}).values():
                        probe.hear(peer, facts)

    def _share(self, probe: Probe[Any], data: bytes) -> None:
        """Store a probe's encoded facts for the next report; raise ``ValueError`` if too large."""
        if len(data) > FACTS_BYTES:
            raise ValueError(f"its facts exceed {FACTS_BYTES} bytes")
        self.facts[probe.name] = data

    def _log_changes(self, before: set[str]) -> None:
        """Log the impairments that have begun or ended, given the names of those ``before``."""
        for finding in self.findings:
            if finding.name not in before:
                _log.warning(
                    f"this server {finding.detail}", impairment=finding.name, remedy=finding.remedy
                )
        for name in sorted(before - {finding.name for finding in self.findings}):
            _log.info("an impairment has ended", impairment=name)

    @contextmanager
    def _guarded(self, probe: Probe[Any]) -> Iterator[None]:
        """Suppress a probe's exceptions inside the block.

        An exception is logged unless it is a storage error, or of the type last logged for this
        probe.
        """
        try:
            yield
        except Exception as error:  # noqa: BLE001 (one probe must not stop the others)
            self._log_failure(probe, error)

    def _log_failure(self, probe: Probe[Any], error: Exception) -> None:
        """Log a probe's exception, unless it is a storage error or of the type last logged for
        this probe.
        """
        if isinstance(error, StorageError):
            return  # the store has reported it, and it is an impairment of its own
        if self._errors.get(probe.name) != type(error).__name__:
            self._errors[probe.name] = type(error).__name__
            _log.exception("a probe has failed", probe=probe.name)


def _decoded(probe: Probe[Any], peers: Mapping[str, FitnessReport]) -> dict[str, Any]:
    """Return each peer's decoded facts for a probe, by name. Undecodable facts are skipped.

    Another release may use another format.
    """
    decoded: dict[str, Any] = {}
    for name, report in peers.items():
        if probe.shares is not None and probe.name in report.facts:
            with suppress(msgspec.DecodeError):
                decoded[name] = _decoder(probe.shares).decode(report.facts[probe.name])
    return decoded
