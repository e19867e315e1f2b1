"""Runs a server's probes. One that fails finds nothing, and cannot harm the server."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import cache
from typing import Any

import msgspec
import structlog

from oned.background import Retry
from oned.errors import StorageError
from oned.fitness import impairments, problems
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

    def __init__(self) -> None:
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
        """Ask all probes, and add their findings to those that are ``known``."""
        found = list(known)
        self.facts = {}
        for probe in self.probes:
            try:
                if (facts := probe.facts()) is not None:
                    self._share(probe, msgspec.msgpack.encode(facts))
                found += probe.judge(_decoded(probe, peers))
            except Exception as error:  # noqa: BLE001 (one probe must not stop the others)
                self._log_failure(probe, error)
        found = self._credible(found)
        self._since = {it.name: self._since.get(it.name, now) for it in found}
        lasting = [
            it for it in found if now - self._since[it.name] >= problems.ALL[it.name].after_seconds
        ]
        before = {it.name for it in self.findings}
        lasting.sort(key=lambda finding: -finding.severity)
        own = [finding for finding in lasting if finding.name in impairments.ALL]
        others = [finding for finding in lasting if finding.name not in impairments.ALL]
        self.findings = tuple(own[:FINDINGS_MAX])
        self._log_changes(before)
        self._set_problems(tuple(others[:PROBLEMS_MAX]))

    def _credible(self, findings: list[Finding]) -> list[Finding]:
        """While descriptors are short, drop the new findings that this may have caused."""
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
        with self._guarded(probe):
            self._share(probe, msgspec.msgpack.encode(probe.facts()))

    def hear(self, peer: str, report: FitnessReport) -> None:
        for probe in self.probes:
            if probe.is_prompt:
                with self._guarded(probe):
                    for facts in _decoded(probe, {peer: report}).values():
                        probe.hear(peer, facts)

    def _share(self, probe: Probe[Any], data: bytes) -> None:
        if len(data) > FACTS_BYTES:
            raise ValueError(f"its facts exceed {FACTS_BYTES} bytes")
        self.facts[probe.name] = data

    def _log_changes(self, before: set[str]) -> None:
        for each in self.findings:
            if each.name not in before:
                _log.warning(f"this server {each.detail}", impairment=each.name, remedy=each.remedy)
        for name in sorted(before - {it.name for it in self.findings}):
            _log.info("an impairment has ended", impairment=name)

    @contextmanager
    def _guarded(self, probe: Probe[Any]) -> Iterator[None]:
        try:
            yield
        except Exception as error:  # noqa: BLE001 (one probe must not stop the others)
            self._log_failure(probe, error)

    def _log_failure(self, probe: Probe[Any], error: Exception) -> None:
        """Log the exception that is being handled, unless the probe's last had the same type."""
        if isinstance(error, StorageError):
            return  # the store has reported it, and it is an impairment of its own
        if self._errors.get(probe.name) != type(error).__name__:
            self._errors[probe.name] = type(error).__name__
            _log.exception("a probe has failed", probe=probe.name)


def _decoded(probe: Probe[Any], peers: Mapping[str, FitnessReport]) -> dict[str, Any]:
    """Return the peers' facts for a probe, except those in another release's form."""
    decoded: dict[str, Any] = {}
    for name, report in peers.items():
        if probe.shares is not None and probe.name in report.facts:
            with suppress(msgspec.DecodeError):
                decoded[name] = _decoder(probe.shares).decode(report.facts[probe.name])
    return decoded
