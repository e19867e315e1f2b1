"""Commands that change a zone, by creating a task or a backup, or by editing its spec.

Commands print the progress of a task or backup until it finishes. The exit code is 1 on failure,
and 4 on a timeout, after which the operation continues.

``promote --despite`` keeps an impaired server the leader, and ``release`` undoes that. The separate
command ``reclaim`` updates a restored database with the VMs found on the hosts.
"""

from collections.abc import Callable, Sequence
from typing import Any, get_args

import click

from onezone_operator import naming
from onezone_operator.errors import (
    NotFound,
    OperatorError,
    ZoneBusy,
    ZoneOutcomeUnknown,
)
from onezone_operator.kube import KubeReader
from onezone_operator.models.observed import Manifest
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.onezonetask import ImpairmentName
from onezone_operator.plugin import completion, direct, gather
from onezone_operator.plugin.confirmation import confirm_option
from onezone_operator.plugin.copies import restored_zone
from onezone_operator.plugin.edits import edit, retried
from onezone_operator.plugin.follow import EXIT_FAILED, create, follow, preview_first
from onezone_operator.plugin.session import (
    Login,
    Seconds,
    login_from,
    login_options,
    output_option,
    rendered,
    run,
)
from onezone_operator.plugin.topics import ExampleCommand
from onezone_operator.reconcile.servers.fencing import foresee_refusal
from onezone_operator.reconcile.servers.fitness import RELEASED

_direct_option = click.option(
    "--direct",
    is_flag=True,
    help="Call the zone itself, through the API server: works without the operator, and needs the "
    "zone's Secret.",
)


def _task_options(command: Callable[..., None]) -> Callable[..., None]:
    """Decorate a command with --output, --timeout, --wait and the login options."""
    for option in (
        output_option,
        click.option(
            "--timeout",
            "seconds",
            type=Seconds(1, 86_400),
            default=600.0,
            show_default=True,
            help="Seconds to wait for it.",
        ),
        click.option(
            "--wait/--no-wait", default=True, show_default=True, help="Wait until it has finished."
        ),
        login_options,
    ):
        command = option(command)
    return command


def _server(zone: str, text: str | None) -> str | None:
    """Expand a server's number to its name. Return a name or None unchanged."""
    if text is None or not text.isdecimal():
        return text
    return naming.server_name(zone, int(text))


def _impairments(_context: click.Context, _option: click.Parameter, text: str | None) -> list[str]:
    """Parse --despite into a sorted list of names. Raise ``BadParameter`` for an unknown one."""
    if text is None:
        return []
    names = {each.strip().lower() for each in text.split(",")}
    known = get_args(ImpairmentName)
    if not names <= set(known):
        raise click.BadParameter(f"name some of {', '.join(known)}, separated by commas")
    return sorted(names)


@click.command(cls=ExampleCommand)
@click.argument("zone", shell_complete=completion.zones)
@click.argument("server", required=False, shell_complete=completion.servers)
@click.option(
    "--despite",
    metavar="NAMES",
    callback=_impairments,
    help="Keep SERVER as the leader despite these impairments, such as clock,hosts or all, until "
    "'release'.",
)
@_direct_option
@_task_options
def promote(
    zone: str, server: str | None, *, direct: bool, wait: bool, seconds: float, output: str,
    despite: Sequence[str] = (), **options: Any,
) -> None:  # fmt: skip
    """Transfer leadership to SERVER (name or number); default: to the best server."""
    if despite and server is None:
        raise click.UsageError("--despite needs a SERVER")
    login = login_from(options)
    wanted = _server(zone, server)

    async def call() -> int:
        """Transfer leadership, directly or with a HandOver task, and return the exit code."""
        async with login.open() as (kube, namespace):
            raw = await gather.read_one(kube, namespace, zone)
            if direct:
                return await _promote_directly(kube, raw, wanted, despite, output)
            task = await create(
                kube, raw, naming.TASK_KIND, "handover", type="HandOver", server=wanted,
                despite=despite or None,
            )  # fmt: skip
            return await follow(kube, task, wait=wait, seconds=seconds, output=output)

    run(call)


@click.command(cls=ExampleCommand)
@click.argument("zone", shell_complete=completion.zones)
@_direct_option
@_task_options
def release(
    zone: str, *, direct: bool, wait: bool, seconds: float, output: str, **options: Any
) -> None:
    """Undo "promote --despite", so that an impaired leader may step down again."""
    login = login_from(options)

    async def call() -> int:
        """Undo 'promote --despite', directly or with a task, and return the exit code."""
        async with login.open() as (kube, namespace):
            raw = await gather.read_one(kube, namespace, zone)
            if direct:
                return await _release_directly(kube, raw, output)
            task = await create(kube, raw, naming.TASK_KIND, "release", type="ReleaseLeader")
            return await follow(kube, task, wait=wait, seconds=seconds, output=output)

    run(call)


@click.command(cls=ExampleCommand)
@click.argument("zone", shell_complete=completion.zones)
@click.argument("server", shell_complete=completion.servers)
@click.option("--keep-volume", is_flag=True, help="Keep the old PersistentVolume.")
@_task_options
def replace(
    zone: str, server: str, *, keep_volume: bool, wait: bool, seconds: float, output: str,
    **options: Any,
) -> None:  # fmt: skip
    """Replace SERVER (name or number): it keeps its name and gets a new, empty volume."""
    login = login_from(options)

    async def call() -> int:
        """Create and follow a ReplaceServer task, and return the exit code."""
        async with login.open() as (kube, namespace):
            raw = await gather.read_one(kube, namespace, zone)
            task = await create(
                kube, raw, naming.TASK_KIND, "replaceserver", type="ReplaceServer",
                server=_server(zone, server), keepVolume=keep_volume or None,
            )  # fmt: skip
            return await follow(kube, task, wait=wait, seconds=seconds, output=output)

    run(call)


@click.command(cls=ExampleCommand)
@click.argument("zone", shell_complete=completion.zones)
@click.option(
    "--server",
    help="Server to rebuild from (default: the one with the most recent log).",
)
@confirm_option("Carry it out. Default: dry run.")
@_task_options
def recover(
    zone: str, *, server: str | None, confirm: bool, wait: bool, seconds: float, output: str,
    **options: Any,
) -> None:  # fmt: skip
    """Rebuild a zone that lost its quorum for good from one of the servers that are left.

    Only for a zone most of whose servers will not come back. Shows first what would be lost.
    Afterwards, 'reclaim' takes in what has changed on hosts.
    """
    login = login_from(options)

    async def call() -> int:
        """Preview a RecoverQuorum task, run it with --confirm, and return the exit code."""
        async with login.open() as (kube, namespace):
            raw = await gather.read_one(kube, namespace, zone)
            return await preview_first(
                kube, raw, "RecoverQuorum", {"server": _server(zone, server)},
                confirm=confirm, wait=wait, seconds=seconds, output=output,
            )  # fmt: skip

    run(call)


@click.command(cls=ExampleCommand)
@click.argument("zone", shell_complete=completion.zones)
@click.option(
    "--verify/--no-verify", default=True, help="Verify the backup by starting a server on it."
)
@_task_options
def backup(
    zone: str, *, verify: bool, wait: bool, seconds: float, output: str, **options: Any
) -> None:
    """Take a backup, and store it where the zone's spec.backup.storage says."""
    login = login_from(options)

    async def call() -> int:
        """Create and follow a OneZoneBackup, and return the exit code."""
        async with login.open() as (kube, namespace):
            raw = await gather.read_one(kube, namespace, zone)
            asked = await create(kube, raw, naming.BACKUP_KIND, "backup", verify=verify)
            return await follow(kube, asked, wait=wait, seconds=seconds, output=output)

    run(call)


@click.command(cls=ExampleCommand)
@click.argument("zone", shell_complete=completion.zones)
@click.option("--backup", help="Name of a OneZoneBackup.")
@click.option("--location", help="URL of a backup's file, s3://… or file:///….")
@click.option("--time", help="A point in spec.archive, such as 2026-03-01T14:30:00Z.")
@click.option("--index", type=click.IntRange(1), help="The last log entry to restore from it.")
@click.option("--latest", is_flag=True, help="The end of spec.archive.")
@click.option("--history", help="The history in spec.archive (default: the present one).")
@click.option(
    "--recovery-key-secret",
    metavar="NAME",
    help="Secret with the key recovery_key, for a sealed backup or an encrypted archive.",
)
@click.option(
    "--server",
    help="Server to restore the backup on first (default: the first server).",
)
@confirm_option("Carry it out. Default: dry run.")
@click.option(
    "--as",
    "new_name",
    metavar="NAME",
    help="Print the manifest of a new zone that starts from the backup, and change nothing.",
)
@click.option(
    "--inactive", is_flag=True, help="With --as: the new zone leaves the hosts alone in any case."
)
@click.option(
    "--roll-back-accounts",
    is_flag=True,
    help="For a federation's master: wait for 'onezone federation resume --roll-back'.",
)
@_task_options
def restore(
    zone: str, *, backup: str | None, location: str | None, server: str | None, confirm: bool,
    new_name: str | None, inactive: bool, wait: bool, seconds: float, output: str, **options: Any,
) -> None:  # fmt: skip
    """Restore a zone from a backup or to a point in time, in place or as a new zone (--as).

    Shows first what would be lost. Afterwards, 'reclaim' takes in what has changed on hosts.
    """
    point = {
        key: value for key in ("time", "index", "latest", "history") if (value := options.pop(key))
    }
    points = point.keys() - {"history"}
    if len(points) + (backup is not None) + (location is not None) != 1 or (point and not points):
        raise click.UsageError(
            "give --backup or --location, one of them; or one of --time, --index and --latest"
        )
    if inactive and new_name is None:
        raise click.UsageError("--inactive needs --as")
    extras: dict[str, Any] = {"rollBackAccounts": True} if options.pop("roll_back_accounts") else {}
    if secret := options.pop("recovery_key_secret", None):
        extras["recoveryKeySecretRef"] = {"name": secret}
    login = login_from(options)
    source: dict[str, Any] = {"location": location} if location else {"backupRef": {"name": backup}}
    if point:
        source = {"archive": point}

    async def call() -> int:
        """Preview a Restore task, run it with --confirm, and return the exit code.

        With --as, only print the new zone's manifest.
        """
        async with login.open() as (kube, namespace):
            raw = await gather.read_one(kube, namespace, zone)
            if new_name is not None:
                form = "yaml" if output == "table" else output
                manifest = restored_zone(raw, new_name, source, inactive=inactive)
                manifest["spec"]["bootstrap"]["restore"] |= extras
                click.echo(rendered(manifest, form))
                return 0
            return await preview_first(
                kube, raw, "Restore", {**source, **extras, "server": _server(zone, server)},
                confirm=confirm, wait=wait, seconds=seconds, output=output,
            )  # fmt: skip

    run(call)


@click.command(cls=ExampleCommand)
@click.argument("zone", shell_complete=completion.zones)
@click.argument("server", shell_complete=completion.servers)
@login_options
def fence(zone: str, server: str, **options: Any) -> None:
    """Take SERVER (name or number) out of the zone for inspection; its pod keeps running."""
    _fence(zone, server, login_from(options), is_fenced=True)


@click.command(cls=ExampleCommand)
@click.argument("zone", shell_complete=completion.zones)
@click.argument("server", shell_complete=completion.servers)
@login_options
def unfence(zone: str, server: str, **options: Any) -> None:
    """Let a fenced SERVER (name or number) take part in the zone again."""
    _fence(zone, server, login_from(options), is_fenced=False)


def _fence(zone: str, server: str, login: Login, *, is_fenced: bool) -> None:
    """Add a server to ``spec.fencedServers`` or remove it, print the result, and exit."""
    name = str(_server(zone, server))

    async def write(kube: KubeReader, namespace: str) -> tuple[OneZone, str]:
        """Edit ``spec.fencedServers``. Return the zone as it was, and the server's new state."""
        raw = await gather.read_one(kube, namespace, zone)
        parsed = gather.parse_zone(raw)
        known = {each.name for each in parsed.status.servers}
        fenced = set(parsed.spec.fenced_servers)
        if is_fenced and name not in known:
            have = ", ".join(sorted(known)) or "none"
            raise NotFound(f"zone {zone} has no server {name}; it has: {have}")
        if not is_fenced and name not in fenced:
            return parsed, "not fenced"
        wanted = fenced | {name} if is_fenced else fenced - {name}
        await edit(kube, naming.KIND, raw, {"spec": {"fencedServers": sorted(wanted)}})
        if not is_fenced:
            return parsed, "no longer fenced"
        return parsed, "already fenced" if name in fenced else "fenced"

    async def call() -> int:
        """Fence or unfence the server, print its state, and return 0."""
        async with login.open() as (kube, namespace):
            parsed, state = await retried(lambda: write(kube, namespace))
        if is_fenced and (refusal := foresee_refusal(parsed, name)):
            state = "not fenced yet"
            click.echo(
                f"warning: {refusal}. It will be fenced as soon as the quorum allows, unless you "
                f"run: kubectl onezone unfence {zone} {name}",
                err=True,
            )
        click.echo(f"{name} is {state}")
        return 0

    run(call)


COMMANDS = (promote, release, replace, recover, backup, restore, fence, unfence)


async def _promote_directly(
    kube: KubeReader, zone: Manifest, server: str | None, despite: Sequence[str], output: str
) -> int:
    """Transfer leadership without the operator, print the result, and return the exit code."""
    facts = await gather.gather(kube, zone)
    try:
        leader = await direct.hand_over(kube, facts, server, despite)
    except OperatorError as error:
        return _failed_directly(facts.zone.name, error)
    text = direct.describe_leader(facts, leader, despite)
    click.echo(text if output == "table" else rendered({"leader": leader}, output))
    return 0


async def _release_directly(kube: KubeReader, zone: Manifest, output: str) -> int:
    """Undo 'promote --despite' without the operator, print the result, and return the exit code."""
    facts = await gather.gather(kube, zone)
    try:
        await direct.release(kube, facts)
    except OperatorError as error:
        return _failed_directly(facts.zone.name, error)
    click.echo(RELEASED if output == "table" else rendered({"message": RELEASED}, output))
    return 0


def _failed_directly(zone: str, error: OperatorError) -> int:
    """Print the error of a direct call to the zone with advice, and return ``EXIT_FAILED``."""
    advice = f"kubectl onezone status {zone}"
    if isinstance(error, ZoneBusy):
        advice += "\nNothing was changed. The same command may work in a moment."
    elif isinstance(error, ZoneOutcomeUnknown):
        advice += "\nThe call may have taken effect. Check that before you repeat it."
    click.echo(f"error: {error}\ntry:   {advice}", err=True)
    return EXIT_FAILED
