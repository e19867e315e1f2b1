"""Builds ``onehost``, and adds the commands that are more than one API call."""

from functools import partial

import click
lazy from lxml.etree import _Element

from oned.cli.declare.parameters import Argument, Flag, Option
from oned.cli.declare.program import CLUSTER
from oned.cli.declare.values import number
from oned.cli.programs.onehost import PROGRAM, STATE
from oned.cli.programs.onehost.check import check
from oned.cli.programs.onehost.monitoring import monitoring
from oned.cli.programs.onehost.prepare import prepare
from oned.cli.programs.onehost.trust import forget, trust
from oned.cli.terminal import echo
from oned.cli.toolkit import inputs
from oned.cli.toolkit.builder import build
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import Resource
lazy from oned.cli.client import ClientError
lazy from oned.cli.polling import poll
lazy from oned.cli.programs.onehost.flush import Flush
lazy from oned.cli.toolkit.session import Session

CHECK_SECONDS = 30.0
"""How long ``create`` waits: longer than the server waits for a host that does not answer."""

_POLL_SECONDS = 0.2
_HOST = Resource("host")
_ALLOCATE = (
    Argument("hostname"),
    Option("-i", "--im", "im_mad", "Monitoring driver: kvm, qemu or dummy", default=None),
    Option("-v", "--vm", "vmm_mad", "Virtualization driver: kvm, qemu or dummy", default=None),
    CLUSTER,
)
_NO_WAIT = Flag("", "--no-wait", "Do not wait for the first check")
_BRING_BACK = Flag("", "--bring-back", "Return the VMs that the maintenance has moved away")
_HOSTS = Argument("range|hostid_list", default="")
_IN_CLUSTER = CLUSTER._replace(description="Only the hosts of this cluster")

onehost = build(PROGRAM)
onehost.add_command(monitoring)
onehost.add_command(check)
onehost.add_command(prepare)
onehost.add_command(trust)
onehost.add_command(forget)


@onehost.command("create")
@connected
@inputs.takes(*_ALLOCATE, _NO_WAIT)
def create(session: Session, typed: inputs.Words) -> None:
    """Register a host and check it.

    Problems and their fixes go to standard error. The exit code is 0 once the host is
    registered, whatever the check finds.
    """
    oid = session.call("one.host.allocate", *inputs.values(session, _ALLOCATE, typed))
    echo(f"ID: {oid}")
    if _NO_WAIT.name in typed:
        return
    try:
        lines = _findings(_wait_until_checked(session.within(CHECK_SECONDS), oid))
    except ClientError as error:
        lines = [f"The result of the check is unknown: {error}", f"See: onehost show {oid}"]
    for line in lines:
        echo(line, err=True)


def _wait_until_checked(session: Session, oid: int) -> _Element:
    """Poll a host until it leaves INIT or ``CHECK_SECONDS`` pass, and return its XML."""
    read = partial(session.document, "one.host.info", oid)
    return poll(read, CHECK_SECONDS, _POLL_SECONDS, until=lambda host: STATE(host) != "INIT")


def _findings(host: _Element) -> list[str]:
    """Return the lines that report a new host's errors and warnings, and what to do next."""
    oid = host.findtext("ID")
    lines = [
        f"{kind}: {line}"
        for kind in ("Error", "Warning")
        for line in (host.findtext(f"TEMPLATE/{kind.upper()}") or "").splitlines()
    ]
    if STATE(host) == "INIT":
        lines.append(f"The check has not finished yet. See: onehost show {oid}")
    elif STATE(host) == "ERROR":
        lines.append(f"The host cannot run VMs yet. After the fix: onehost forceupdate {oid}")
    return lines


@onehost.command("forceupdate")
@connected
@inputs.takes(_HOSTS, _IN_CLUSTER)
def forceupdate(session: Session, typed: inputs.Words) -> None:
    """Check hosts again now; all of them unless some are named.

    Disabled and offline hosts are skipped.
    """
    [cluster] = inputs.values(session, [_IN_CLUSTER], typed)
    named = session.identify_all(_HOST, typed[_HOSTS.name]) if _HOSTS.name in typed else []
    wanted = {"ID": named} if named else {"CLUSTER_ID": [cluster]} if cluster != -1 else {}
    hosts = {number(host, "ID"): host for host in session.pool(_HOST, **wanted)}
    skipped = {
        oid
        for oid, host in hosts.items()
        if STATE(host) in {"DISABLED", "OFFLINE"} or cluster not in {-1, number(host, "CLUSTER_ID")}
    }
    ids = [oid for oid in named or hosts if oid not in skipped]
    # Enabling a host puts it into INIT, which starts a check.
    session.act(_HOST, ids, "updating", lambda oid: session.call("one.host.status", oid, 0))


@onehost.command("flush")
@click.option("--wait", is_flag=True, expose_value=False, help="No effect: waiting is the default")
@connected
@inputs.takes(Argument(_HOSTS.name), _NO_WAIT._replace(description="Do not wait for the VMs"))
def flush(session: Session, typed: inputs.Words) -> None:
    """Drain hosts for maintenance: disable them, and move their VMs away.

    Progress goes to standard error. The exit code is 0 once the hosts are empty. The maintenance
    continues if you interrupt the command or the leader fails, until 'onehost enable' ends it.
    """
    hosts = session.identify_all(_HOST, typed[_HOSTS.name])
    Flush(session, hosts).run(wait=_NO_WAIT.name not in typed)


@onehost.command("enable")
@connected
@inputs.takes(
    Argument(_HOSTS.name), _BRING_BACK, _NO_WAIT._replace(description="Do not wait for those VMs")
)
def enable(session: Session, typed: inputs.Words) -> None:
    """Let hosts run virtual machines, and end their maintenance."""
    hosts = session.identify_all(_HOST, typed[_HOSTS.name])
    if _BRING_BACK.name in typed:
        Flush(session, hosts).bring_back(wait=_NO_WAIT.name not in typed)
    else:
        session.act(_HOST, hosts, "enabled", lambda oid: session.call("one.host.status", oid, 0))


@onehost.command("sync")
@connected
@inputs.takes(
    _HOSTS, _IN_CLUSTER, Flag("-f", "--force", "No effect"), Flag("", "--ssh", "No effect")
)
def sync(_session: Session, **_ignored: inputs.Words) -> None:
    """Do nothing; accepted for scripts that were written for OpenNebula."""
    echo("Nothing to do: the leader updates a host's agent when it connects.", err=True)
