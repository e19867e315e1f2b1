"""Begins or ends the maintenance of hosts, and prints the progress that the leader reports."""

import time
from functools import partial

lazy from lxml.etree import _Element

from oned.cli.declare.values import number
from oned.cli.programs.onehost import STATE
from oned.cli.terminal import echo
from oned.cli.toolkit.outages import POLL_SECONDS, through_outages
from oned.cli.toolkit.resource import CommandError
lazy from oned.cli.toolkit.session import Session

_ENABLE = 0
_DISABLE = 1
_SETTLED = ("MOVED", "GONE")
_STUCK = ("BLOCKED", "FAILED")


def _lines(reports: list[_Element], tag: str) -> dict[int, tuple[str, str]]:
    """Return the standing and text of each VM or GATEWAY (``tag``) in the reports, by its ID."""
    return {
        number(it, "ID"): (it.findtext("STANDING", ""), it.findtext("TEXT", ""))
        for report in reports
        for it in report.iterfind(tag)
    }


class Flush:
    """One run of ``onehost flush`` or ``onehost enable --bring-back``."""

    def __init__(self, session: Session, hosts: list[int]) -> None:
        self._session = session
        self._hosts = hosts
        self._vms: dict[int, tuple[str, str]] = {}
        """The last standing and text of each VM."""
        self._gateways: dict[int, tuple[str, str]] = {}
        """The same of each gateway that has yet to leave."""
        self._is_return = False

    def run(self, *, wait: bool) -> None:
        """Put the hosts into maintenance. With ``wait``, poll until every VM has left or is stuck.

        Raises:
            CommandError: a VM is stuck, or someone has ended the maintenance.
        """
        # All hosts first, so that no VM moves to another of them.
        for oid in self._hosts:
            if STATE(self._session.document("one.host.info", oid)) != "OFFLINE":
                self._session.call("one.host.status", oid, _DISABLE)
        for oid in self._hosts:
            through_outages(partial(self._session.call, "one.host.flush", oid))
        self._follow(wait=wait, advice="Fix the causes above, and flush again to see them move.")

    def bring_back(self, *, wait: bool) -> None:
        """Enable the hosts, and have their VMs return. ``wait`` and errors are as for ``run``."""
        self._is_return = True
        for oid in self._hosts:
            self._session.call("one.host.status", oid, _ENABLE, True)
        self._follow(wait=wait, advice="Fix the causes above, and repeat this.")

    def _follow(self, *, wait: bool, advice: str) -> None:
        """Print the progress once, or with ``wait`` until it has ended. Raise if VMs are stuck."""
        through_outages(self._poll)
        while wait and any(
            it not in _SETTLED + _STUCK for it, _ in (*self._vms.values(), *self._gateways.values())
        ):
            time.sleep(POLL_SECONDS)
            through_outages(self._poll)
        faults = [
            f"These {noun} have not moved: {', '.join(map(str, stuck))}."
            for noun, lines in (("VMs", self._vms), ("gateways", self._gateways))
            if (stuck := sorted(oid for oid, (it, _) in lines.items() if it in _STUCK))
        ]
        if faults:
            raise CommandError(" ".join([*faults, advice]))

    def _poll(self) -> None:
        """Fetch the progress, and print a line for each VM whose standing or text has changed."""
        reports = [self._report(host) for host in self._hosts]
        self._follow_gateways(_lines(reports, "GATEWAY"))
        latest = _lines(reports, "VM")
        for oid in self._vms.keys() - latest.keys():
            is_settled = self._vms[oid][0] in _SETTLED
            latest[oid] = self._vms[oid] if is_settled else self._outcome(oid)
        for oid, line in sorted(latest.items()):
            if self._vms.get(oid) != line:
                self._vms[oid] = line
                done = sum(it in _SETTLED for it, _ in self._vms.values())
                echo(f"[{done}/{len(latest)}] VM {oid}: {line[1]}", err=True)

    def _follow_gateways(self, latest: dict[int, tuple[str, str]]) -> None:
        """Print a line for each gateway that has left, or whose standing or text has changed."""
        for oid in sorted(self._gateways | latest):
            if self._gateways.get(oid) != latest.get(oid):
                echo(f"Gateway {oid}: {latest[oid][1] if oid in latest else 'has left'}", err=True)
        self._gateways = latest

    def _report(self, host: int) -> _Element:
        """Return the progress of a host's maintenance. Raise ``CommandError`` if it has ended."""
        report = self._session.document("one.host.maintenance", host)
        if not self._is_return and report.findtext("STATE") in (None, "RETURNING"):
            raise CommandError(f"Host {host} was enabled, which has ended its maintenance.")
        if self._is_return and report.findtext("STATE") not in (None, "RETURNING"):
            raise CommandError(f"Host {host} was disabled, which has interrupted the return.")
        return report

    def _outcome(self, oid: int) -> tuple[str, str]:
        """Return the standing and text of a VM that is no longer reported, from where it is now."""
        for host_id in self._hosts:
            host = self._session.document("one.host.info", host_id)
            if host.find(f"VMS[ID='{oid}']") is not None:
                return "MOVED", f"is on {host.findtext('NAME')}"
        return ("FAILED", "the return has ended") if self._is_return else ("GONE", "has left")
