"""Implements ``kubectl onezone restore-keys``, which brings back a zone's lost Secrets."""

import asyncio
import base64
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import click

from onezone_operator import naming
from onezone_operator.errors import Forbidden, Invalid
from onezone_operator.kube import KubeReader
from onezone_operator.kube.apply import create_secret, read_secret, secret_data
from onezone_operator.kube.authority import create_authority
from onezone_operator.kube.keys import create_login, create_one_key
from onezone_operator.kube.ssh import create_ssh_files
from onezone_operator.models.inventory import AUTHORITY, LOGIN, ONE_KEY, SSH_KEY, Irreplaceable
from onezone_operator.models.onezone import OneZone
from onezone_operator.plugin import completion, gather
from onezone_operator.plugin.edits import edit, retried
from onezone_operator.plugin.sealed_files import read_bundle
from onezone_operator.plugin.sealing import read_key_file
from onezone_operator.plugin.session import Login, login_from, login_options, now, run
from onezone_operator.plugin.topics import ExampleCommand
from onezone_operator.plugin.view import Facts
from onezone_operator.reconcile.identity import zone_uuid
from onezone_operator.reconcile.keys import find_lost_keys

Values = dict[str, bytes]
Source = dict[Irreplaceable, Values]
"""The entries that one place has of each key."""

_FILE = click.Path(path_type=Path, dir_okay=False, exists=True)

_LIST_FILES = 'for f in "$1"/*; do [ ! -f "$f" ] || echo "${f##*/} $(base64 -w0 <"$f")"; done'


@dataclass(frozen=True, slots=True)
class _Key:
    """Where a key may have survived, and how to do without it.

    Attributes:
        entry: the one without which a copy is useless.
        is_alone: that entry is the whole key, and its Secret's others are not part of it.
        mount: its directory in a server's pod, if it has one.
        saved: its name in a sealed backup's bundle.
        afterwards: what a new key means for the user.
    """

    entry: str
    is_alone: bool
    mount: str
    saved: str
    generate: Callable[[OneZone, str], Values]
    afterwards: str

    def select(self, values: Values) -> Values:
        """Return this key's part of a Secret's ``values``, or {} if it is not among them."""
        if not values.get(self.entry):
            return {}
        return {self.entry: values[self.entry]} if self.is_alone else values


_KEYS = {
    LOGIN: _Key(
        naming.AUTH_KEY,
        True,
        "/etc/one/auth",
        "auth",
        lambda *_: {naming.AUTH_KEY: create_login()},
        "Within two minutes, the pods have it. Then run 'kubectl exec {zone}-0 -n {namespace} --"
        " oned reset-admin'",
    ),
    ONE_KEY: _Key(
        naming.ONE_KEY,
        True,
        "/etc/one/peers",
        "auth",
        lambda *_: {naming.ONE_KEY: create_one_key()},
        "What the old key has encrypted is unreadable. 'kubectl exec {zone}-0 -n {namespace} --"
        " onezone adopt-key --lost' gives that up",
    ),
    SSH_KEY: _Key(
        naming.SSH_PRIVATE_KEY,
        False,
        naming.SSH_DIRECTORY,
        "ssh",
        lambda zone, _: create_ssh_files(f"oneadmin@{zone.name}.{zone.namespace}"),
        "Add the output of 'kubectl onezone ssh-key {zone} -n {namespace}' to each host's"
        " authorized_keys. Its known_hosts is empty",
    ),
    AUTHORITY: _Key(
        naming.TLS_PRIVATE_KEY,
        False,
        "",
        "ca",
        lambda _, uuid: create_authority(uuid),
        "Calls can fail for two minutes, and clients that use HTTPS must trust it",
    ),
}


@click.command("restore-keys", cls=ExampleCommand)
@click.argument("zone", shell_complete=completion.zones)
@click.option("--backup", type=_FILE, help="A sealed backup's file, for keys that no pod has.")
@click.option("--recovery-key", type=_FILE, help="The file with that backup's recovery key.")
@click.option("--new", is_flag=True, help="Generate the keys of which no copy is found.")
@login_options
def restore_keys(
    zone: str, *, backup: Path | None, recovery_key: Path | None, new: bool, **options: Any
) -> None:
    """Bring back a zone's lost login, one_key, SSH key and CA.

    Takes each from a running server's pod, or else from a sealed backup. Keys that exist are left
    alone. Exits with 1 if one is still missing.
    """
    if (backup is None) != (recovery_key is None):
        raise click.UsageError("give --backup and --recovery-key together")
    uuid, saved = _read_backup(backup, recovery_key) if backup and recovery_key else ("", {})
    login = login_from(options)

    async def call() -> int:
        """Write each lost key that can be had, print its source, and return the exit code."""
        async with login.open() as (kube, namespace):
            facts = await gather.gather(kube, await gather.read_one(kube, namespace, zone))
            if facts.unread:
                raise Forbidden(f"you may not read the zone's {', '.join(sorted(facts.unread))}")
            if not (lost := find_lost_keys(facts.zone, facts.observed, now())):
                click.echo(f"Zone {zone} has lost no key.")
                return 0
            if backup and uuid != (own := zone_uuid(facts.zone, facts.observed)):
                raise click.UsageError(
                    f"{backup} is of another zone: its UUID is {uuid}, not {own}"
                )
            found = await _read_pods(login, facts, lost) | {str(backup): saved}
            missing = [key for key in lost if not await _restore(kube, facts, key, found, new=new)]
        if missing:
            click.echo(
                f"No copy was found of {'; '.join(key.holds for key in missing)}.\nGive --backup"
                " and --recovery-key, or apply your copy of the Secret. Without one, add --new."
            )
        return int(bool(missing))

    run(call)


async def _restore(
    kube: KubeReader, facts: Facts, key: Irreplaceable, sources: dict[str, Source], *, new: bool
) -> bool:
    """Write ``key`` from the first source that has it, or a new one; return False if neither."""
    zone, uuid = facts.zone, str(zone_uuid(facts.zone, facts.observed))
    place = next((name for name, source in sources.items() if source.get(key)), None)
    if place is None and not new:
        return False
    values = sources[place][key] if place else _KEYS[key].generate(zone, uuid)
    # The operator copies one_key from the login's Secret to the servers', with their certificates.
    name = zone.auth_secret_name if key in {LOGIN, ONE_KEY} else key.name(zone.name)
    lost = secret_data(await read_secret(kube, zone, name)).get(_KEYS[key].entry)

    async def write() -> None:
        """Add the key to its Secret, or create that. Refuse if the key has returned meanwhile."""
        if (live := await read_secret(kube, zone, name)) is not None:
            if secret_data(live).get(_KEYS[key].entry) != lost:
                raise click.ClickException(f"Secret {name} has a key again, and was left alone")
            data = {entry: base64.b64encode(value).decode() for entry, value in values.items()}
            await edit(kube, "Secret", live, {"data": data})
        elif key is AUTHORITY:
            marks = {naming.UUID_ANNOTATION: uuid, naming.BOOTSTRAPPED_ANNOTATION: "true"}
            kind = "kubernetes.io/tls"
            await create_secret(kube, zone, name, values, live=None, annotations=marks, kind=kind)
        else:
            await create_secret(kube, zone, name, values, live=None, owned=False)

    await retried(write)
    if place:
        click.echo(f"Restored {key.holds} from {place}.")
    else:
        afterwards = _KEYS[key].afterwards.format(zone=zone.name, namespace=zone.namespace)
        click.echo(f"Replaced {key.holds}. {afterwards}.")
    return True


def _read_backup(backup: Path, recovery_key: Path) -> tuple[str, Source]:
    """Return a sealed backup's zone UUID and keys. Raise ``UsageError`` if it cannot be opened."""
    try:
        uuid, bundle = read_bundle(backup, read_key_file(recovery_key))
    except Invalid as error:
        raise click.UsageError(f"{backup} cannot be opened with {recovery_key}: {error}") from None
    return uuid, {
        key: how.select(secret_data({"data": bundle.own.get(how.saved)}))
        for key, how in _KEYS.items()
    }


async def _read_pods(
    login: Login, facts: Facts, lost: Iterable[Irreplaceable]
) -> dict[str, Source]:
    """Return the lost keys that each answering server still has mounted, by its pod."""
    mounted = [key for key in lost if _KEYS[key].mount]
    return {
        f"pod {server}": {
            key: _KEYS[key].select(await _read_mount(login, facts.zone, server, _KEYS[key].mount))
            for key in mounted
        }
        for server in sorted(facts.observed.reports.keys() | facts.observed.ready_servers)
    }


async def _read_mount(login: Login, zone: OneZone, server: str, directory: str) -> Values:
    """Return the files in a directory of a server's pod.

    Raises ``ClickException`` if that fails, since a new key would overwrite what the pod has.
    """
    words = [*login.kubectl("exec", zone.namespace), server, f"--container={naming.CONTAINER}"]
    try:
        process = await asyncio.create_subprocess_exec(
            *(*words, "--", "sh", "-c", _LIST_FILES, "sh", directory),
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
        )
    except OSError as error:
        raise click.ClickException(f"kubectl cannot be run: {error.strerror}") from None
    output, _ = await process.communicate()
    if process.returncode:
        raise click.ClickException(f"the keys in pod {server} cannot be read; nothing was changed")
    lines = (line.partition(" ") for line in output.decode().splitlines())
    return {name: base64.b64decode(content) for name, _, content in lines}
