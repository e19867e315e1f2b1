"""``onezone certificate``: sets, shows or removes the zone's public certificate."""

import os
from pathlib import Path

import click

from oned.base import textfiles
from oned.cli.command import ResourceCommand
from oned.cli.terminal import echo
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import CommandError
from oned.cli.toolkit.session import Session
lazy from oned.cli.toolkit import outages, zones

_FILE_BYTES = 2**20
_SHOWN = {"NAMES": "Names", "ISSUER": "Issuer", "NOT_AFTER": "Expires", "FINGERPRINT": "SHA-256"}


@click.command("certificate", cls=ResourceCommand)
@click.option("--cert", metavar="path", help="The full chain in PEM, or certbot's live directory")
@click.option("--key", metavar="file", help="The private key, unless --cert includes it")
@click.option("--remove", is_flag=True, help="Remove the public certificate")
@connected
def certificate(session: Session, *, cert: str | None, key: str | None, remove: bool) -> None:
    """Set, show or remove the public certificate, which all servers present for its DNS names.

    No server restarts. As certbot's deploy hook, it sets each certificate that certbot obtains:
        certbot certonly -d cloud.example.org --deploy-hook 'onezone certificate'
    """
    if remove and (cert, key) != (None, None):
        raise CommandError("--remove takes neither --cert nor --key.")
    if key is not None and cert is None:
        raise CommandError("--key needs --cert.")
    if cert is None and not remove:
        cert = os.environ.get("RENEWED_LINEAGE") or None
    if cert is not None:
        pair = _read_pair(cert, key)
        # certbot does not repeat a hook that has failed.
        outages.through_outages(lambda: _call(session, "one.zone.setcertificate", *pair))
    elif remove:
        _call(session, "one.zone.delcertificate")
    shown = session.document("one.zone.certificate", zones.answering(session) or 0)
    if not len(shown):
        echo("The zone has no public certificate.")
        return
    for element, label in _SHOWN.items():
        echo(f"{label + ':':9}{shown.findtext(element)}")


def _call(session: Session, method: str, *texts: str) -> None:
    """Call a method for the zone that answers."""
    session.call(method, zones.answering(session) or 0, *texts)


def _read_pair(cert: str, key: str | None) -> tuple[str, str]:
    """Return the texts of the chain and the key. The second is empty if no key file is named."""
    if os.path.isdir(cert):  # noqa: PTH112 - Path("") would be the working directory
        cert, key = f"{cert}/fullchain.pem", key or f"{cert}/privkey.pem"
    return _read(cert), "" if key is None else _read(key)


def _read(name: str) -> str:
    """Return a file's text, or raise ``CommandError``."""
    try:
        return textfiles.read_text(Path(name), _FILE_BYTES)
    except textfiles.NotText as error:
        raise CommandError(f"{name} is no PEM file: {error}") from None
    except OSError as error:
        raise CommandError(f'"{name}" cannot be read: {error.strerror}') from None
