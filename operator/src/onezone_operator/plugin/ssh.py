"""The commands that make servers and hosts trust each other's SSH keys."""

import base64
import re
from collections.abc import Sequence
from contextlib import suppress
from typing import Any, BinaryIO

import click

from onezone_operator import naming
from onezone_operator.errors import Forbidden, NotFound
from onezone_operator.kube import KubeReader
from onezone_operator.kube.apply import secret_data
from onezone_operator.models.observed import Manifest
from onezone_operator.plugin import completion, gather
from onezone_operator.plugin.edits import MANAGER, edit, retried
from onezone_operator.plugin.files import read_text
from onezone_operator.plugin.session import login_from, login_options, run
from onezone_operator.plugin.topics import ExampleCommand

_ENTRY = re.compile(
    r"(@(cert-authority|revoked)\s+)?[^@\s]\S*\s+(ssh|ecdsa|sk)-\S+\s+AAAA[A-Za-z0-9+/]+=*(\s.*)?"
)


@click.command("ssh-key", cls=ExampleCommand)
@click.argument("zone", shell_complete=completion.zones)
@login_options
def ssh_key(zone: str, **options: Any) -> None:
    """Print the zone's public SSH key, for oneadmin's authorized_keys on each host."""
    login = login_from(options)

    async def call() -> int:
        """Print the public key from the zone's SSH Secret, and return 0."""
        async with login.open() as (kube, namespace):
            secret = await _read_secret(kube, namespace, zone)
        lines = _lines(secret, naming.SSH_PUBLIC_KEY)
        if not lines:
            raise NotFound(
                f"Secret {naming.ssh_secret_name(zone)} has no {naming.SSH_PUBLIC_KEY}: add what"
                f" 'ssh-keygen -y -f {naming.SSH_PRIVATE_KEY}' prints"
            )
        click.echo(lines[0])
        return 0

    run(call)


@click.command("known-hosts", cls=ExampleCommand)
@click.argument("zone", shell_complete=completion.zones)
@click.option(
    "--add",
    type=click.File("rb"),
    help="Host keys as ssh-keyscan prints them; - for standard input. They replace the keys that"
    " these hosts have.",
)
@click.option("--remove", metavar="HOST", multiple=True, help="Forget the keys of this host.")
@login_options
def known_hosts(
    zone: str, *, add: BinaryIO | None, remove: tuple[str, ...], **options: Any
) -> None:
    """Print or change the SSH host keys that the zone's servers trust. No server restarts."""
    added = _read_entries(add) if add else []
    login = login_from(options)

    async def call() -> int:
        """Print known_hosts, or update it in the Secret and refresh the pods. Return 0."""
        async with login.open() as (kube, namespace):
            if not added and not remove:
                secret = await _read_secret(kube, namespace, zone)
                click.echo(_text(_lines(secret, naming.KNOWN_HOSTS_KEY)), nl=False)
                return 0
            written = await retried(
                lambda: _change_known_hosts(kube, namespace, zone, added, remove)
            )
            await _refresh_pods(kube, namespace, zone, written["metadata"]["resourceVersion"])
        return 0

    run(call)


COMMANDS = (ssh_key, known_hosts)


def _read_entries(file: BinaryIO) -> list[str]:
    """Return a file's known_hosts lines. Raise ``UsageError`` for an invalid one, or for none."""
    entries = []
    for number, line in enumerate(map(str.strip, read_text(file).splitlines()), 1):
        if not line or line.startswith("#"):
            continue
        if not _ENTRY.fullmatch(line):
            # Do not quote the line: it may be part of a private key.
            raise click.UsageError(f"line {number} is not 'HOST TYPE KEY', as ssh-keyscan prints")
        entries.append(line)
    if not entries:
        raise click.UsageError("no host key was given: does 'ssh-keyscan HOST' reach the host?")
    return entries


def _hosts(line: str) -> list[str]:
    """Return a line's hosts; none for a comment, a CA or a revocation, which are always kept."""
    return [] if line.startswith(("#", "@")) else line.split(maxsplit=1)[0].split(",")


def _changed(old: Sequence[str], added: Sequence[str], removed: Sequence[str]) -> list[str]:
    """Return the known_hosts lines ``old`` without the ``removed`` hosts, plus the ``added`` lines.

    Added lines replace their hosts' earlier keys. Raises ``NotFound`` if a removed host is unknown.
    """
    if unknown := set(removed).difference(*map(_hosts, old)):
        raise NotFound(f"no key of {', '.join(sorted(unknown))} is known; nothing was changed")
    outdated = set(removed).union(*map(_hosts, added))
    kept = []
    for line in old:
        hosts = _hosts(line)
        others = [host for host in hosts if host not in outdated]
        if others or not hosts:
            kept.append(",".join(others) + line.removeprefix(",".join(hosts)))
    return list(dict.fromkeys([*kept, *added]))


def _lines(secret: Manifest, key: str) -> list[str]:
    """Return the stripped, non-empty lines of one key of a Secret."""
    text = secret_data(secret).get(key, b"").decode(errors="replace")
    return [line for line in map(str.strip, text.splitlines()) if line]


def _text(lines: Sequence[str]) -> str:
    """Join lines, with a newline after each."""
    return "".join(f"{line}\n" for line in lines)


async def _read_secret(kube: KubeReader, namespace: str, zone: str) -> Manifest:
    """Read a zone's SSH Secret. Raise ``NotFound`` or ``Forbidden`` with a message for the user."""
    await gather.read_one(kube, namespace, zone)
    name = naming.ssh_secret_name(zone)
    try:
        return await kube.get("Secret", namespace, name)
    except NotFound as error:
        if "Secret" in kube.forbidden:
            raise Forbidden(f"you may not read Secret {name}") from error
        raise NotFound(
            f"the operator has not created Secret {name} yet: see 'kubectl onezone status {zone}'"
        ) from error


async def _change_known_hosts(
    kube: KubeReader, namespace: str, zone: str, added: Sequence[str], removed: Sequence[str]
) -> Manifest:
    """Change known_hosts in the Secret, print how many keys that affects, and return the Secret.

    Raises ``Conflict`` if someone else changes it meanwhile.
    """
    secret = await _read_secret(kube, namespace, zone)
    old = _lines(secret, naming.KNOWN_HOSTS_KEY)
    new = _changed(old, added, removed)
    encoded = base64.b64encode(_text(new).encode()).decode()
    written = await edit(kube, "Secret", secret, {"data": {naming.KNOWN_HOSTS_KEY: encoded}})
    click.echo(f"Host keys: {len({*new} - {*old})} added, {len({*old} - {*new})} removed")
    return written


async def _refresh_pods(kube: KubeReader, namespace: str, zone: str, version: str) -> None:
    """Annotate the zone's pods with the Secret's version, so that they see it sooner.

    The kubelet updates the volumes of an unchanged pod only after a minute. Without permission to
    patch pods, print a notice.
    """
    change = {"metadata": {"annotations": {naming.SSH_VERSION_ANNOTATION: version}}}
    try:
        for pod in await kube.list_objects("Pod", namespace, selector=naming.zone_selector(zone)):
            with suppress(NotFound):
                await kube.patch("Pod", namespace, pod["metadata"]["name"], change, manager=MANAGER)
    except Forbidden:
        click.echo("You may not patch pods: servers see this within two minutes.", err=True)
