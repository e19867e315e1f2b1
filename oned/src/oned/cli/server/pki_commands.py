"""The commands of ``oned pki``."""

from pathlib import Path

import click

from oned.base.constants import CA_PORT
from oned.base.errors import PeerError
from oned.cli.abbreviations import Group
from oned.cli.server import rotating
from oned.cli.server.options import config_option, default_ca
from oned.cli.settings import settings
from oned.cli.terminal import echo
from oned.net import pki
from oned.net.pki.latest_keys import LatestKeys
lazy from oned.cli.server import enrolment

_ca_option = click.option(
    "--ca",
    "ca_directory",
    type=click.Path(path_type=Path, file_okay=False),
    default=default_ca,
    show_default="/etc/one/ca",
    help="Directory of the CA",
)


@click.group("pki", cls=Group, path="oned pki")
def certificates() -> None:
    """Manage the CA and the certificates of a zone."""


@certificates.command("ca")
@click.option(
    "--dir",
    "directory",
    type=click.Path(path_type=Path, file_okay=False),
    default=default_ca,
    show_default="/etc/one/ca",
    help="Directory for ca.crt and ca.key. Keep it on one machine, if possible not a server",
)
@click.option("--zone-uuid", metavar="UUID", help="The zone's uuid; a new one unless given")
def create_authority(directory: Path, zone_uuid: str | None) -> None:
    """Create the CA of a new zone."""
    authority = pki.create_authority(directory, zone_uuid)
    echo(f"CA of zone {authority.zone_uuid} in {directory}")


@certificates.command("server")
@click.argument("name")
@_ca_option
@click.option(
    "--host",
    "hosts",
    multiple=True,
    metavar="HOST",
    help="A DNS name or address of the server; may be repeated",
)
@click.option(
    "--out",
    "directory",
    type=click.Path(path_type=Path, file_okay=False),
    required=True,
    help="Directory for NAME.crt, NAME.key and ca.crt: the server's PEER/DIRECTORY",
)
def issue_server(name: str, ca_directory: Path, hosts: tuple[str, ...], directory: Path) -> None:
    """Issue or renew the certificate of server NAME."""
    authority = pki.load_authority(ca_directory)
    path = pki.issue_server(authority, name, hosts=hosts or (name,), directory=directory)
    echo(f"Certificate of {name} in zone {authority.zone_uuid}: {path}")
    try:
        LatestKeys(ca_directory).note_issued(name, pki.read_authorities(path)[0])
    except PeerError as error:  # The CA may be on read-only media.
        echo(f"Warning: its key is not recorded as the server's latest: {error}", err=True)


@certificates.command("serve")
@config_option
@click.option(
    "--port",
    default=CA_PORT,
    show_default=True,
    type=click.IntRange(1, 65535),
    help="Port to listen at",
)
def serve_ca(config_path: Path, port: int) -> None:
    """Let machines join the zone, and servers renew their certificates.

    For the server that has the CA's key, beside "oned serve".
    """
    enrolment.serve_ca(*settings(config_path), default_ca(), port)


@certificates.command("renew")
@config_option
@click.option(
    "--from",
    "address",
    metavar="ADDRESS",
    help="The server that has the zone's CA (default: this one, or the one that answers for it)",
)
@click.option("--trust", metavar="SHA256", help="Trust this new CA, which replaces a lost one")
def renew(config_path: Path, address: str | None, trust: str | None) -> None:
    """Renew this server's certificates if they are due. Run this once a day.

    They are due in the last third of their validity, and after each stage of "rotate". The API's is
    also due if it lacks this server's address, the floating IP or the zone's endpoint. A running
    server loads the new ones without a restart.
    """
    enrolment.renew(*settings(config_path), default_ca(), address, trust or "")


@certificates.command("api")
@_ca_option
@click.option(
    "--host",
    "hosts",
    multiple=True,
    required=True,
    metavar="HOST",
    help="A DNS name or address in the URLs that clients use; may be repeated",
)
@click.option(
    "--out",
    "directory",
    type=click.Path(path_type=Path, file_okay=False),
    required=True,
    help="Directory for tls.crt, tls.key and ca.crt, for API_TLS in oned.conf",
)
def issue_api(ca_directory: Path, hosts: tuple[str, ...], directory: Path) -> None:
    """Issue or renew a certificate for the API port.

    A running server loads the new one automatically.
    """
    authority = pki.load_authority(ca_directory)
    path = pki.issue_api(authority, hosts=hosts, directory=directory)
    echo(f"Certificate for {', '.join(hosts)}: {path}")


@certificates.command("rotate")
@_ca_option
@click.option(
    "--lost",
    type=click.Path(path_type=Path, dir_okay=False),
    metavar="FILE",
    help="Begin without the CA's key. FILE is a server's ca.crt, such as /etc/one/peers/ca.crt",
)
def rotate_authority(ca_directory: Path, lost: Path | None) -> None:
    """Replace the zone's CA in three stages, without downtime.

    Run it three times, and "oned pki renew" on every running server after each. After the third
    stage no certificate of the old CA is accepted: neither a removed server's, nor one that
    somebody made with a stolen ca.key.
    """
    rotating.rotate(ca_directory, lost)
