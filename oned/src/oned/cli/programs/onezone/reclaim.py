"""``onezone reclaim``: updates a restored database from the VMs and backups that really exist.

After a restore, the zone compares its database with its hosts and datastores, the sources.
"""

from collections.abc import Callable, Container, Iterable
from dataclasses import replace
from functools import partial
from itertools import groupby

import click
lazy from lxml.etree import _Element

from oned.cli.command import ResourceCommand
from oned.cli.confirmation import agrees, confirm_option
from oned.cli.terminal import echo
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import CommandError
from oned.cli.toolkit.session import Session
lazy from oned.cli.polling import attempts
lazy from oned.cli.toolkit import outages

_ID_MAX = 2**31 - 1
_METHODS = {"VM": "one.zone.reclaim", "gateway": "one.zone.reclaimgateway"}

type _Subject = tuple[str, int]
"""A key of ``_METHODS``, and an ID. VMs sort first, since forwards need them."""


@click.command("reclaim", cls=ResourceCommand)
@click.option("--vm", metavar="id", type=click.IntRange(0, _ID_MAX), help="Only this VM")
@click.option("--gateway", metavar="id", type=click.IntRange(0, _ID_MAX), help="Only this gateway")
@confirm_option()
@click.option(
    "--give-up",
    metavar="host",
    multiple=True,
    help="Only stop waiting for a host or datastore. Make sure that it runs no guest",
)
@click.option("--force", is_flag=True, help="Take a VM's record, or end a gateway's dead forwards")
@click.option("--dismiss", is_flag=True, help="Keep the database as it is, and unlock")
@click.option(
    "--wait",
    metavar="seconds",
    type=click.IntRange(0, _ID_MAX),
    default=300,
    help="How long to wait for a comparison that is running (default: 300)",
)
@connected
def reclaim(
    session: Session,
    *,
    vm: int | None,
    gateway: int | None,
    confirm: bool,
    give_up: tuple[str, ...],
    force: bool,
    dismiss: bool,
    wait: int,
) -> None:
    """After a restore, update the database to match the VMs, backups and gateways that exist.

    It shows a preview, and asks on a terminal. No guest is stopped. It is safe to repeat. After a
    confirmation, it fails if something still differs, or if the zone still waits for a host.
    """
    chosen = [(noun, it) for noun, it in (("VM", vm), ("gateway", gateway)) if it is not None]
    if (force or dismiss) and (not chosen or (force and dismiss)):
        raise CommandError("--force and --dismiss need --vm or --gateway, and exclude each other")
    if len(chosen) + bool(give_up) > 1:
        raise CommandError("--give-up, --vm and --gateway exclude each other")
    mode = "force" if force else "dismiss" if dismiss else ""
    client = replace(session.client, linearizable=True)  # Without a leader, tables prove nothing.
    session = Session(lambda: client)
    zone = outages.through_outages(session.zone_id)

    def ask(each: _Subject, *, check_only: bool) -> _Element:
        """Reclaim one VM or gateway, and return the server's answer.

        With ``--dismiss`` the database stays as it is. With ``check_only`` it is only a preview.
        """
        call = partial(session.document, _METHODS[each[0]], zone, each[1], check_only, mode)
        return outages.through_outages(call)

    if give_up:
        _give_up(session, zone, give_up, confirm=confirm)
        return
    listing = _wait_for_comparison(session, zone, wait)
    ids = chosen or _listed(listing)
    results = {each: _show(ask(each, check_only=True)) for each in ids}
    ids = [each for each in ids if results[each] != "none"]
    is_compared = _show_sources(listing)
    if not ids:
        subject = f"{_named(chosen)} does not differ" if chosen else "Nothing differs"
        echo(f"{subject}." if is_compared else "No difference is known until more is compared.")
    elif "ready" in results.values():
        if not (confirm := _is_confirmed(confirm=confirm)):
            return
        blocked = _carry_out(ids, partial(ask, check_only=False))
        for each, answer in blocked.items():
            if results[each] == "ready":
                _show(answer)
        verb = "Dismissed" if dismiss else "Reclaimed"
        echo(f"{verb} {_counted(ids, blocked)}.")
        ids = list(blocked)
    if confirm and ids:
        raise CommandError(f"Not reclaimed: {_named(ids)}. See 'To do' above")
    if confirm and not chosen and not is_compared:
        raise CommandError("The comparison is incomplete. Repeat this command once it has ended")


def _give_up(session: Session, zone: int, names: tuple[str, ...], *, confirm: bool) -> None:
    """Tell the zone to stop waiting for reports from the hosts or datastores ``names``.

    A warning is printed first. Nothing changes unless ``confirm`` is set or the user agrees.
    """
    echo(f"Guests that still run on {', '.join(names)} could run twice, or lose their addresses.")
    if _is_confirmed(confirm=confirm):
        for name in names:
            outages.through_outages(partial(session.call, "one.zone.giveup", zone, name))
            echo(f"The zone no longer waits for {name}. Preview the differences again.")


def _listed(listing: _Element) -> list[_Subject]:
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
    """Return True if --confirm was given or the user agrees. Otherwise print how to confirm."""
    if confirm or agrees():
        return True
    echo("This was a preview. To carry it out, add --confirm.")
    return False


def _wait_for_comparison(session: Session, zone: int, seconds: int) -> _Element:
    """Return the list of differences once every host has answered or failed, or the time is up."""
    for number in attempts(seconds, outages.POLL_SECONDS):
        listing = outages.through_outages(partial(session.document, "one.zone.differences", zone))
        if listing.findtext("STATE") != "COMPARING" or not seconds:
            return listing
        status = outages.through_outages(partial(session.document, "one.zone.raftstatus"))
        if status.findtext("ACTIVATION") == "inactive":  # It does not ask its hosts.
            echo(f"{status.findtext('ACTIVATION_ADVICE') or 'The zone is inactive'}.", err=True)
            return listing
        if number == 1:
            echo("The zone is comparing its database with its hosts.", err=True)
    return listing


def _show(answer: _Element) -> str:
    """Print a VM's differences, and the effects of reclaiming it or the obstacles to that.

    Returns the answer's RESULT, such as "ready", "blocked" or "none".
    """
    if reasons := "; ".join(reason.text or "" for reason in answer.iterfind("REASON")):
        vm = f"VM {answer.findtext('VM_ID')} ({answer.findtext('NAME')})"
        gateway = answer.findtext("GATEWAY_ID")
        echo(f"{f'Gateway {gateway}' if gateway else vm}: {reasons}")
    for tag, label in (("EFFECT", ""), ("OBSTACLE", "To do: ")):
        for line in answer.iterfind(tag):
            echo(f"  {label}{line.text}")
    return answer.findtext("RESULT", "")


def _show_sources(listing: _Element) -> bool:
    """Print the hosts and datastores that have not been compared with the database.

    Return True if the comparison is finished, so that the zone waits for none of them.
    """
    for source in listing.iterfind("SOURCE"):
        kind, name, status, error = map(source.findtext, ("KIND", "NAME", "STATUS", "ERROR"))
        echo(f"Not compared: {kind} {name} ({status}){f': {error}' if error else ''}")
        if status == "awaited":
            echo(f"  If it is off for good: onezone reclaim --give-up {name}")
    return listing.findtext("STATE") == "COMPARED"


def _carry_out(
    ids: Iterable[_Subject], take_in: Callable[[_Subject], _Element]
) -> dict[_Subject, _Element]:
    """Reclaim each VM in ``ids`` with ``take_in``, and retry until only blocked VMs remain.

    Return the last answer for each blocked VM, by ID. Retrying helps because reclaiming one VM may
    unblock another.
    """
    while True:
        answers = {each: take_in(each) for each in ids}
        results = {each: answer.findtext("RESULT") for each, answer in answers.items()}
        if all(result == "blocked" for result in results.values()):
            return answers
        ids = [each for each, result in results.items() if result in ("blocked", "partly")]
