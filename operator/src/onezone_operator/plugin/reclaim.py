"""Implements ``kubectl onezone reclaim``: ``onezone reclaim`` through the pod proxy.

After a restore, the zone compares its database with its hosts and datastores, and waits until each
has answered or is *given up*. ``mode`` is "", "force" (even if the VM's host differs) or "dismiss"
(keep the database as it is, and unlock the VM).
"""

import asyncio
import time
import xml.etree.ElementTree as ET
from collections.abc import Container, Iterable
from itertools import groupby
from typing import Any

import click

from onezone_operator.errors import Forbidden, OperatorError, ZoneRefused
from onezone_operator.kube import KubeReader
from onezone_operator.models.zone_objects import Parameter
from onezone_operator.plugin import completion, direct, gather
from onezone_operator.plugin.confirmation import agrees, confirm_option
from onezone_operator.plugin.session import Seconds, login_from, login_options, run
from onezone_operator.plugin.topics import ExampleCommand
from onezone_operator.plugin.view import Facts
from onezone_operator.zone.objects import parse_document

POLL_SECONDS = 1.0
_ID_MAX = 2**31 - 1
_METHODS = {"VM": "one.zone.reclaim", "gateway": "one.zone.reclaimgateway"}

type _Subject = tuple[str, int]
"""A key of ``_METHODS``, and an ID. VMs sort first, since forwards need them."""


@click.command(cls=ExampleCommand)
@click.argument("zone", shell_complete=completion.zones)
@click.option("--vm", metavar="ID", type=click.IntRange(0, _ID_MAX), help="Only this VM.")
@click.option("--gateway", metavar="ID", type=click.IntRange(0, _ID_MAX), help="Only this gateway.")
@confirm_option("Confirm without being asked.")
@click.option(
    "--give-up",
    metavar="HOST",
    multiple=True,
    help="Only stop waiting for a host or datastore. Make sure that it runs no guest.",
)
@click.option("--force", is_flag=True, help="Take a VM's record, or end a gateway's dead forwards.")
@click.option("--dismiss", is_flag=True, help="Keep the database as it is, and unlock.")
@click.option(
    "--timeout",
    "seconds",
    type=Seconds(0, 86400),
    default=300,
    show_default=True,
    help="Seconds to wait for a leader, and for a comparison that is running.",
)
@login_options
def reclaim(
    zone: str,
    *,
    vm: int | None,
    gateway: int | None,
    confirm: bool,
    give_up: tuple[str, ...],
    force: bool,
    dismiss: bool,
    seconds: float,
    **options: Any,
) -> None:
    """After a restore, update the database to match the VMs, backups and gateways that exist.

    It shows a preview, and asks on a terminal. No guest is stopped. It is safe to repeat. After a
    confirmation, it fails if something still differs, or if the zone still waits for a host. You
    must be allowed to read oneadmin's Secret, and to use the pods' proxy.
    """
    chosen = [(noun, it) for noun, it in (("VM", vm), ("gateway", gateway)) if it is not None]
    if (force or dismiss) and (not chosen or (force and dismiss)):
        raise click.UsageError(
            "--force and --dismiss need --vm or --gateway, and exclude each other"
        )
    if len(chosen) + bool(give_up) > 1:
        raise click.UsageError("--give-up, --vm and --gateway exclude each other")
    mode = "force" if force else "dismiss" if dismiss else ""
    login = login_from(options)

    async def call() -> int:
        """Give up the named hosts, or preview and reclaim VMs. Return the exit code."""
        async with login.open() as (kube, namespace):
            leader = _Leader(kube, namespace, zone, seconds)
            try:
                if give_up:
                    await _give_up(leader, give_up, confirm=confirm)
                    return 0
                return 0 if await _review(leader, chosen, mode, confirm=confirm) else 1
            except ZoneRefused as error:
                click.echo(f"error: {error}", err=True)
                return 1

    run(call)


class _Leader:
    """Makes calls that are safe to repeat, and follows a failover for up to ``seconds``."""

    def __init__(self, kube: KubeReader, namespace: str, zone: str, seconds: float) -> None:
        """Prepare calls to the zone's leader.

        ``seconds`` limits each call's retries, and each wait.
        """
        self.zone = zone
        self._kube = kube
        self._namespace = namespace
        self._seconds = seconds
        self._facts: Facts | None = None

    async def call(self, method: str, *parameters: Parameter) -> Any:
        """Call a zone method on the leader and return its result, retrying until the timeout.

        Each retry looks the leader up again. A refusal, a missing permission, or a failure to read
        the zone's Kubernetes objects is raised immediately.
        """
        deadline = time.monotonic() + self._seconds
        while True:
            if self._facts is None:
                manifest = await gather.read_one(self._kube, self._namespace, self.zone)
                self._facts = await gather.gather(self._kube, manifest)
            try:
                return await direct.call_leader(self._kube, self._facts, method, *parameters)
            except ZoneRefused, Forbidden:
                raise
            except OperatorError:
                if time.monotonic() >= deadline:
                    raise
            self._facts = None
            await asyncio.sleep(POLL_SECONDS)

    async def reclaim(self, each: _Subject, mode: str, *, check_only: bool) -> ET.Element:
        """Reclaim a VM or gateway, or with ``check_only`` preview that. Return the XML answer."""
        return parse_document(await self.call(_METHODS[each[0]], each[1], check_only, mode))

    async def wait_for_comparison(self) -> ET.Element:
        """Return the differences once every host has answered or failed, or the time is up."""
        deadline = time.monotonic() + self._seconds
        while True:
            listing = parse_document(await self.call("one.zone.differences"))
            if listing.findtext("STATE") != "COMPARING" or time.monotonic() >= deadline:
                return listing
            await asyncio.sleep(POLL_SECONDS)


async def _give_up(leader: _Leader, names: tuple[str, ...], *, confirm: bool) -> None:
    """Tell the zone to stop waiting for the hosts or datastores ``names``.

    Prints a warning first, and goes on only with ``confirm`` or if the user agrees on a terminal.
    """
    click.echo(
        f"Guests that still run on {', '.join(names)} could run twice, or lose their addresses."
    )
    if _is_confirmed(confirm=confirm):
        for name in names:
            await leader.call("one.zone.giveup", name)
            click.echo(f"The zone no longer waits for {name}. Preview the differences again.")


def _listed(listing: ET.Element) -> list[_Subject]:
    """Return all that differs."""
    paths = ("VM", "VM/ID"), ("VM", "BACKUPS/VM_ID"), ("gateway", "GATEWAY/ID")
    return sorted({(noun, int(it.text or 0)) for noun, at in paths for it in listing.iterfind(at)})


def _named(subjects: Iterable[_Subject]) -> str:
    """Return a phrase such as "VM 1, 2 and gateway 3"."""
    groups = groupby(subjects, key=lambda it: it[0])
    return " and ".join(f"{noun} {', '.join(str(oid) for _, oid in own)}" for noun, own in groups)


def _counted(subjects: list[_Subject], blocked: Container[_Subject]) -> str:
    """Return a phrase such as "1 of 2 VMs and 1 of 1 gateways" for those that are not blocked."""
    groups = ((noun, [*own]) for noun, own in groupby(subjects, key=lambda it: it[0]))
    return " and ".join(
        f"{sum(it not in blocked for it in own)} of {len(own)} {noun}s" for noun, own in groups
    )


def _is_confirmed(*, confirm: bool) -> bool:
    """Return True with --confirm, or if the user agrees on a terminal. Else print a hint."""
    if confirm or agrees():
        return True
    click.echo("This was a preview. To carry it out, add --confirm.")
    return False


async def _review(leader: _Leader, chosen: list[_Subject], mode: str, *, confirm: bool) -> bool:
    """Print the differences of the ``chosen`` or of all, and reclaim them if that is confirmed.

    Return False if, despite a confirmation, something still differs or, with none chosen, the
    comparison is incomplete.
    """
    listing = await leader.wait_for_comparison()
    ids = chosen or _listed(listing)
    results = {
        each: _show(leader.zone, await leader.reclaim(each, mode, check_only=True)) for each in ids
    }
    ids = [each for each in ids if results[each] != "none"]
    is_compared = _show_sources(leader.zone, listing)
    if not ids:
        subject = f"{_named(chosen)} does not differ" if chosen else "Nothing differs"
        click.echo(
            f"{subject}." if is_compared else "No difference is known until more is compared."
        )
    elif "ready" in results.values():
        if not (confirm := _is_confirmed(confirm=confirm)):
            return True
        blocked = await _carry_out(leader, ids, mode)
        for each, answer in blocked.items():
            if results[each] == "ready":
                _show(leader.zone, answer)
        verb = "Dismissed" if mode == "dismiss" else "Reclaimed"
        click.echo(f"{verb} {_counted(ids, blocked)}.")
        ids = list(blocked)
    problem = ""
    if confirm and ids:
        problem = f"not reclaimed: {_named(ids)}. See 'To do' above"
    elif confirm and not chosen and not is_compared:
        problem = "the comparison is incomplete. Repeat this command once it has ended"
    if problem:
        click.echo(f"error: {problem}", err=True)
    return not problem


async def _carry_out(
    leader: _Leader, ids: Iterable[_Subject], mode: str
) -> dict[_Subject, ET.Element]:
    """Reclaim VMs until no call makes progress, and return the answers for those that remain."""
    while True:
        answers = {each: await leader.reclaim(each, mode, check_only=False) for each in ids}
        results = {each: answer.findtext("RESULT") for each, answer in answers.items()}
        if all(result == "blocked" for result in results.values()):
            return answers
        ids = [each for each, result in results.items() if result in ("blocked", "partly")]


def _show(zone: str, answer: ET.Element) -> str:
    """Print a VM's differences, and the effects of and obstacles to reclaiming it.

    Return the answer's RESULT, such as "ready", "blocked" or "none".
    """
    if reasons := "; ".join(reason.text or "" for reason in answer.iterfind("REASON")):
        vm = f"VM {answer.findtext('VM_ID')} ({answer.findtext('NAME')})"
        gateway = answer.findtext("GATEWAY_ID")
        _say(zone, f"{f'Gateway {gateway}' if gateway else vm}: {reasons}")
    for tag, label in (("EFFECT", ""), ("OBSTACLE", "To do: ")):
        for line in answer.iterfind(tag):
            _say(zone, f"  {label}{line.text}")
    return answer.findtext("RESULT", "")


def _show_sources(zone: str, listing: ET.Element) -> bool:
    """Print the hosts and datastores that the zone has not compared with its database.

    ``listing`` is the answer of ``one.zone.differences``. Return True if it says that the
    comparison is complete.
    """
    for source in listing.iterfind("SOURCE"):
        kind, name, status, error = map(source.findtext, ("KIND", "NAME", "STATUS", "ERROR"))
        _say(zone, f"Not compared: {kind} {name} ({status}){f': {error}' if error else ''}")
        if status == "awaited":
            _say(zone, f"  If it is off for good: onezone reclaim --give-up {name}")
    return listing.findtext("STATE") == "COMPARED"


def _say(zone: str, line: str) -> None:
    """Print a message of the zone, with its suggested commands rewritten for kubectl.

    Unprintable characters become "?".
    """
    line = line.replace("onezone reclaim --", f"kubectl onezone reclaim {zone} --")
    click.echo("".join(letter if letter.isprintable() else "?" for letter in line))
