"""Finds out whether this server has the scripts of the zone's hooks."""

import hashlib
import re
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from itertools import chain
from pathlib import Path
from typing import NamedTuple

from oned.controller.drivers.hook_executor import SCRIPT_BYTES_MAX
from oned.fitness.impairments import HOOK_SCRIPT, Finding, listed
from oned.leader_hooks.process import why_not_executable
from oned.resources.hooks import scripts
from oned.resources.hooks.model import Hook
from oned.server.probes.files import Background, Watched, why_unreadable
from oned.server.probes.repeated import Repeated

NAME_LENGTH = 40

_PLAIN = re.compile(r"[\w./+@-]{1,255}")
"""Only the shell knows which file any other command runs, and it might contain a secret."""


@dataclass(frozen=True, slots=True)
class Facts:
    """The scripts that a server cannot run, and the digests of those in ``remotes/hooks``."""

    failing: tuple[str, ...] = ()
    digests: dict[str, str] = field(default_factory=dict)


class Need(NamedTuple):
    """A script, and a hook that needs it. The leader only reads that of a remote hook."""

    program: str
    is_run: bool
    hook: str


def needs(hooks: Iterable[Hook]) -> list[Need]:
    """Return the script files that a leader must have for these hooks, without duplicates.

    A command that only a shell could resolve is skipped, as is an absolute path on a remote host.
    """
    by_program: dict[str, Need] = {}
    for hook in sorted(hooks, key=lambda candidate: (candidate.is_remote, candidate.oid)):
        program = hook.program
        is_on_host = hook.is_remote and program.startswith("/")
        if hook.trigger and not is_on_host and _PLAIN.fullmatch(program):
            label = f"hook {hook.oid} ({hook.name[:NAME_LENGTH]})"
            by_program.setdefault(program, Need(program, not hook.is_remote, label))
    return list(by_program.values())


class Scripts(Repeated[Facts]):
    """Checks the scripts. A finding never shows a hook's arguments.

    Args:
        hooks: returns the zone's hooks by trigger, as the same object until they change.
        directory: ``remotes/hooks``.
        stored: returns the names of the scripts that the zone stores, which need no file.
    """

    name = "scripts"
    shares = Facts
    impairment = HOOK_SCRIPT

    def __init__(
        self,
        hooks: Callable[[], Mapping[str, Iterable[Hook]]],
        directory: Path,
        leads: Callable[[], bool],
        stored: Callable[[], Collection[str]] = tuple,
    ) -> None:
        super().__init__(leads)
        self._hooks = hooks
        self._directory = directory
        self._stored = stored
        self._known: object = None
        self._known_stored: Collection[str] = ()
        self._files: dict[Need, Watched[str]] = {}
        self._digests: dict[str, str] = {}
        self._background: Background[tuple[dict[str, str], dict[str, str]]] = Background()

    async def check(self) -> Mapping[str, str]:
        """Return a phrase for each unusable script, by its path, and update the scripts'
        digests.
        """
        hooks, stored = self._hooks(), self._stored()
        if hooks is not self._known or stored != self._known_stored:
            self._known, self._known_stored = hooks, stored
            self._files = {
                need: Watched(self._directory / need.program, _digest)
                for need in needs(chain.from_iterable(hooks.values()))
                if scripts.name_of(need.program) not in stored
            }
        result = await self._background.result(self._look) if self._files else ({}, {})
        faults, self._digests = result or ({"": "cannot read the hooks' scripts in time"}, {})
        return faults

    def _look(self) -> tuple[dict[str, str], dict[str, str]]:
        """Return the faults of unusable scripts, and the digests of usable ones, both by path.

        Scripts with an absolute path get no digest. This blocks.
        """
        faults = {}
        digests = {}
        for (program, is_run, hook), file in self._files.items():
            why_not = why_not_executable if is_run else why_unreadable
            if trouble := why_not(self._directory / program):
                faults[program] = f"cannot run {hook}: {program} {trouble}"
            elif not program.startswith("/"):  # installed programs may differ in their version
                digests[program] = file.value()
        return faults, digests

    def facts(self) -> Facts:
        """Return this server's unusable scripts and its scripts' digests, for its peers."""
        return Facts(self.failing, self._digests)

    def judge(self, peers: Mapping[str, Facts]) -> Iterator[Finding]:
        """Yield one finding that lists this server's unusable scripts, if it has any.

        Otherwise, yield a notice if a peer has another version of a script.
        """
        differing = [
            (name, program)
            for name, peer in peers.items()
            for program, digest in self._digests.items()
            if peer.digests.get(program, digest) != digest
        ]
        names, programs = ({pair[part] for pair in differing} for part in (0, 1))
        notice = f"has another version of {listed(programs)} than {listed(names)}" if names else ""
        return self.findings([peer.failing for peer in peers.values()], notice)


def _digest(path: Path) -> str:
    """Return a shortened SHA-256 of a script's first ``SCRIPT_BYTES_MAX``, or "" if it is
    unreadable.
    """
    try:
        with path.open("rb") as file:
            return hashlib.sha256(file.read(SCRIPT_BYTES_MAX)).hexdigest()[:16]
    except OSError:
        return ""
