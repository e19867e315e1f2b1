"""``onehost prepare``: sets up machines as hosts over SSH, or prints the script that does."""

import re
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path
lazy import tempfile
lazy from concurrent.futures import ThreadPoolExecutor

import click

from oned.cli.command import ResourceCommand
from oned.cli.programs.onehost import trust
from oned.cli.terminal import echo
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import CommandError, Resource
lazy from oned.cli.programs.onehost.root_login import RootLogin
lazy from oned.cli.programs.onehost.script import build_script
lazy from oned.cli.toolkit.session import Session

CONCURRENT_MAX = 10
"""Hosts that install packages at the same time."""

_LOGIN = re.compile(r"(?:(\w[\w.@-]*)@)?([A-Za-z0-9_:][A-Za-z0-9._:-]*)", re.ASCII)


@click.command("prepare", cls=ResourceCommand)
@click.argument("hosts", metavar="[USER@]HOST...", nargs=-1)
@click.option("--storage", is_flag=True, help="For machines that only store images: no libvirt")
@click.option(
    "--script", "prints", is_flag=True, help="Only print the script, which suits every host"
)
@click.option(
    "--selinux-permissive", is_flag=True, help="Make SELinux permissive where it is enforcing"
)
@trust.confirming
@connected
def prepare(
    session: Session,
    hosts: Sequence[str],
    *,
    storage: bool,
    prints: bool,
    selinux_permissive: bool,
    replace: bool,
    confirm: bool,
) -> None:
    """Set up machines with apt or dnf as hosts of this zone.

    The command logs in with your ssh as root, or as a USER who may use sudo without a password. It
    shows what each machine lacks, and asks once. Then it sets up packages, oneadmin, sudo rules and
    libvirt, makes all servers know the host's key, and lets the hypervisors log in to all hosts.

    It changes no address or firewall, leaves guests running, and can be repeated. Without such a
    login, run the output of --script as root on each machine, and then 'onehost trust'.
    """
    users = _users(hosts)
    build = partial(build_script, is_storage=storage, weakens_selinux=selinux_permissive)
    if prints:
        names = list(users) or ["HOST..."]
        click.echo(build(trust.zone_key(session)), nl=False)
        command = " ".join(
            ["onehost trust", *["--replace"] * replace, *["--confirm"] * confirm, *names]
        )
        echo(f"Run this as root on each host. Then, here: {command}", err=True)
        return
    if not hosts:
        raise click.UsageError("Name at least one host, or use --script.")
    machines = {name: trust.scan(session, name, replace=replace) for name in users}
    script = build(trust.zone_key(session))
    with ExitStack() as stack:
        logins = _logins(users, stack)
        plans = {login.host: _plan(login, script, machines[login.host]) for login in logins}
        for name, plan in plans.items():
            trust.show(name, [*plan["change"], *machines[name].changes], plan["note"])
        trust.require_consent(confirm=confirm)
        drivers, errors = _apply(logins, script, plans)
    try:
        if drivers:
            trust.store(session, [machines[name] for name in drivers], replace=replace)
            echo("\n".join(_next_commands(session, drivers, is_storage=storage)))
    except CommandError as error:
        raise CommandError("\n".join([*errors, str(error)])) from None
    if errors:
        raise CommandError("\n".join([*errors, "After the fix, repeat this command."]))


def _users(hosts: Sequence[str]) -> dict[str, str]:
    """Return the user to log in as, by the name of each ``[USER@]HOST``."""
    users = {}
    for text in trust.limited(hosts):
        if (match := _LOGIN.fullmatch(text)) is None:
            raise CommandError(f"{text!r} is neither a host name, an IP address nor USER@HOST")
        users[match[2]] = match[1] or "root"
    return users


def _logins(users: Mapping[str, str], stack: ExitStack) -> list[RootLogin]:
    """Return a login for each host. They are closed with ``stack``."""
    # Not in TMPDIR, which may be too long for a socket's path.
    folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir="/tmp")))
    logins = [RootLogin(*login, folder / str(number)) for number, login in enumerate(users.items())]
    for login in logins:
        stack.callback(login.close)
    return logins


def _plan(login: RootLogin, script: str, machine: trust.Scanned) -> dict[str, list[str]]:
    """Return the output of the script's dry run on a host.

    Raises:
        CommandError: the host cannot be prepared, or is not the machine that the leader reaches.
    """
    try:
        plan = login.run(script, "--plan")
    except CommandError as error:
        raise CommandError(f"Nothing was changed. {error}") from None
    if machine.key not in plan["key"]:
        raise CommandError(
            f"Nothing was changed: the zone reaches another machine under the name {machine.name}"
            f" than you do. Its host key {machine.fingerprint} is not in /etc/ssh there. If sshd"
            " keeps its keys elsewhere, use --script"
        )
    return plan


def _apply(
    logins: Sequence[RootLogin], script: str, plans: Mapping[str, Mapping[str, list[str]]]
) -> tuple[dict[str, str], list[str]]:
    """Run the script on all hosts. Return the driver of each prepared host, and the errors."""
    drivers = {}
    errors = []
    if any(plan["change"] for plan in plans.values()):
        echo("Preparing. Installing packages takes a few minutes.", err=True)
    pool = ThreadPoolExecutor(CONCURRENT_MAX)
    try:
        runs = {login.host: pool.submit(login.run, script) for login in logins}
        for name, run in runs.items():
            try:
                output = run.result()
            except CommandError as error:
                errors.append(str(error))
                continue
            drivers[name] = "kvm" if "kvm" in output["driver"] else "qemu"
            shown = [*plans[name]["change"], *plans[name]["note"]]
            for text in (*output["change"], *output["note"]):
                if text not in shown:  # It followed from a package that was just installed.
                    echo(f"{name}: {text}")
    finally:
        pool.shutdown(cancel_futures=True)  # After Ctrl-C, begin no further host.
    return drivers, errors


def _next_commands(session: Session, drivers: Mapping[str, str], *, is_storage: bool) -> list[str]:
    """Return the lines that say what to type next for each prepared host."""
    if is_storage:
        return [f"Prepared. Name it in a datastore: BRIDGE_LIST = {name}" for name in drivers]
    registered = {host.findtext("NAME") for host in session.pool(Resource("host"), NAME=[*drivers])}
    lines = ["Prepared. Next:"]
    for name, driver in drivers.items():
        if name in registered:
            lines.append(f"  onehost check {name}")
        else:
            why = "  # slow emulation: it has no /dev/kvm" if driver == "qemu" else ""
            lines.append(f"  onehost create {name} -i {driver} -v {driver}{why}")
    return lines
