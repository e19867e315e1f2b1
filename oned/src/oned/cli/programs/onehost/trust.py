"""``onehost trust`` and ``onehost forget``: add or remove the SSH keys of a machine."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, NamedTuple

import click
lazy from lxml.etree import _Element

from oned.cli.command import ResourceCommand, argument
from oned.cli.confirmation import agrees, confirm_option
from oned.cli.terminal import echo
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import CommandError
lazy from oned.cli.client import ApiError
lazy from oned.cli.toolkit.outages import through_outages
lazy from oned.cli.toolkit.session import Session

ANSWER_SECONDS = 100.0
"""Longer than the server's own limit, so that its explanation arrives."""

HOSTS_MAX = 100
"""The most hosts in one command, as in ``one.host.introduce``."""


class Scanned(NamedTuple):
    """A machine as the leader sees it. The fields are those of ``one.host.scan``."""

    name: str
    zone_key: str
    key: str
    fingerprint: str
    state: str

    @property
    def changes(self) -> list[str]:
        """What trusting the machine will do, for the user to confirm."""
        verb = {"NEW": "trust", "KNOWN": "keep trusting"}.get(self.state, "TRUST THE CHANGED")
        return [
            f"{verb} {'' if self.state == 'CHANGED' else 'the '}host key {self.fingerprint}",
            "let oneadmin log in to it from the zone's hosts and, if it is a hypervisor, back",
        ]


def confirming(command: Callable[..., Any]) -> Callable[..., Any]:
    """Give a command the options ``--replace`` and ``--confirm``."""
    replace = click.option(
        "--replace", is_flag=True, help="Accept a changed host key, as after a reinstallation"
    )
    confirmable: Callable[..., Any] = confirm_option()(command)
    return replace(confirmable)


@click.command("trust", cls=ResourceCommand)
@click.argument("hosts", metavar="HOST...", nargs=-1, required=True)
@click.option(
    "--fingerprint", metavar="SHA256:...", help="Confirm only this host key, without being asked"
)
@confirming
@connected
def trust(
    session: Session, hosts: Sequence[str], fingerprint: str | None, *, replace: bool, confirm: bool
) -> None:
    """Trust hosts' SSH keys on all servers, and let the hypervisors log in to all hosts.

    This is the last step of 'onehost prepare', for a host that already accepts the zone's key. It
    needs no login to any host. It shows each host key, and asks. It can be repeated.
    """
    machines = [scan(session, name, replace=replace) for name in limited(hosts)]
    for machine in machines:
        if fingerprint not in (None, machine.fingerprint):
            raise CommandError(
                f"Nothing was changed: {machine.name} shows the zone the host key"
                f" {machine.fingerprint}, not {fingerprint}"
            )
        show(machine.name, machine.changes)
    require_consent(confirm=confirm or fingerprint is not None)
    store(session, machines, replace=replace)
    echo("Done. Register a new host with: onehost create NAME -i kvm -v kvm")


@click.command("forget", cls=ResourceCommand)
@argument("hostname")
@connected
def forget(session: Session, hostname: str) -> None:
    """Remove the SSH keys of a former host from the zone and from all other hosts.

    Delete the host first. Keys that were put into files by other means stay.
    """
    failures = _failures(_call(session, "one.host.forget", hostname))
    if failures:
        lines = [f"{name} may still accept {hostname}. {text}" for name, text in failures.items()]
        raise CommandError("\n".join([*lines, f"Later, repeat: onehost forget {hostname}"]))


def limited(hosts: Sequence[str]) -> list[str]:
    """Return the distinct ``hosts``. Raise ``CommandError`` if there are too many."""
    distinct = list(dict.fromkeys(hosts))
    if len(distinct) > HOSTS_MAX:
        raise CommandError(f"Name at most {HOSTS_MAX} hosts at a time")
    return distinct


def zone_key(session: Session) -> str:
    """Return the public key with which the zone logs in to hosts."""
    return _call(session, "one.host.scan", "").findtext("ZONE_KEY", "")


def scan(session: Session, name: str, *, replace: bool) -> Scanned:
    """Have the leader fetch a machine's host key.

    Raises:
        CommandError: the key has changed and ``replace`` is not set.
    """
    answer = _call(session, "one.host.scan", name)
    texts = [answer.findtext(it, "") for it in ("ZONE_KEY", "KEY", "FINGERPRINT", "STATE")]
    machine = Scanned(name, *texts)
    if machine.state == "CHANGED" and not replace:
        raise CommandError(
            f"Nothing was changed: the host key of {name} is now {machine.fingerprint}, and the"
            " zone knows another. A machine may be posing as the host. If you know why, add"
            " --replace"
        )
    return machine


def show(name: str, changes: Sequence[str], notes: Sequence[str] = ()) -> None:
    """Print what will be done for one machine."""
    lines = [*(f"  - {it}" for it in changes), *(f"  Note: {it}" for it in notes)]
    echo("\n".join([f"{name}:", *lines]))


def require_consent(*, confirm: bool) -> None:
    """Raise ``CommandError`` unless the user agrees."""
    if not (confirm or agrees()):
        raise CommandError("Nothing was changed. Confirm on a terminal, or add --confirm.")


def store(session: Session, machines: Sequence[Scanned], *, replace: bool) -> None:
    """Store the machines' host keys, and exchange their keys with all other machines.

    Another machine that cannot be reached gets a warning.

    Raises:
        CommandError: one of ``machines`` cannot be reached.
    """
    for machine in machines:
        through_outages(partial(session.call, "one.host.trust", machine.name, machine.key, replace))
    names = [machine.name for machine in machines]
    failures = _failures(_call(session, "one.host.introduce", " ".join(names)))
    for name, text in failures.items():
        if name not in names:
            echo(
                f"Warning: {name} was left out. {text}\nWhen it is back: onehost trust {name}."
                f" If it is gone: onehost forget {name}",
                err=True,
            )
    if failed := [f"{name}: {failures[name]}" for name in names if name in failures]:
        raise CommandError("\n".join([*failed, "After the fix, repeat this command."]))


def _call(session: Session, method: str, name: str) -> _Element:
    """Call a method that waits for machines, and repeat it if the leader fails meanwhile."""
    with suppress(ApiError):  # A zone that never answers is not waited for.
        session.call("one.system.version")
    patient = session.within(max(ANSWER_SECONDS, session.client.timeout_seconds))
    return through_outages(partial(patient.document, method, name))


def _failures(answer: _Element) -> dict[str, str]:
    """Return the reason for each machine that a call has left out."""
    return {it.findtext("NAME", ""): it.findtext("TEXT", "") for it in answer.iterfind("FAILURE")}
