"""``onezone connect``: sets up a client with a zone's endpoint and CA.

It sends no credentials, and writes nothing until the endpoint is verified.
"""

import os
from pathlib import Path
from urllib.parse import urlsplit
lazy import shlex

import click

from oned.cli import authorities
from oned.cli.client import ClientError, client_from_environment
from oned.cli.command import ResourceCommand, argument
from oned.cli.credentials import CredentialsError, find_session
from oned.cli.terminal import echo
from oned.cli.toolkit import zones
from oned.cli.toolkit.resource import CommandError
from oned.manual import cite
lazy from oned.cli.programs.onezone import first_contact


@click.command(cls=ResourceCommand, name="connect")
@argument("address")
@click.option(
    "--fingerprint", metavar="sha256", help="That of the zone's CA, which 'oned bootstrap' printed"
)
def connect(address: str, fingerprint: str | None) -> None:
    """Set up this client: fetch and check a zone's CA, and save it with the endpoint in ~/.one.

    The address is a host, host:port or URL; by default with https and port 2633. No login is
    needed. The CA is trusted only for this zone:
        onezone connect 192.0.2.10 --fingerprint 5f1c...

    Without a fingerprint, the saved CA or one of the system's must verify the zone. Run it
    that way while the zone replaces its CA, to save the new one.
    """
    endpoint = first_contact.parse_address(address)
    wanted = None if fingerprint is None else first_contact.parse_fingerprint(fingerprint)
    if not os.environ.get("HOME"):
        raise CommandError("HOME is not set, so there is no ~/.one to save the endpoint in.")
    bundle = first_contact.verify(endpoint, wanted, authorities.saved(os.environ, endpoint))
    former = zones.saved_endpoint()
    authority = zones.save_authorities(endpoint, bundle)
    path = zones.save_endpoint(endpoint)
    echo(f"Saved the endpoint {endpoint} in {path}.")
    if former not in ("", endpoint):
        echo(f"It replaces {former}.")
    if authority:
        echo(f"Saved the zone's CA in {authority}.")
    for warning in _warnings(endpoint):
        echo(f"Warning: {warning}", err=True)
    if authority and first_contact.hides_own_certificate(endpoint, bundle):
        echo("Other clients get the zone's public certificate at this name, and must trust its CA.")
        authority = None
    echo(f"\n{_other_clients(endpoint, authority)}\n\n{_login(is_new=former != endpoint)}")


def _warnings(endpoint: str) -> list[str]:
    """Return what makes later commands unsafe, or keeps them from using the saved files."""
    warnings = []
    if os.environ.get("ONE_XMLRPC", "") not in ("", endpoint):
        warnings.append("ONE_XMLRPC outranks the saved endpoint. Run: unset ONE_XMLRPC")
    if urlsplit(endpoint).scheme == "http":
        return [*warnings, "With http://, passwords travel in clear text to an unverified server."]
    try:
        context = client_from_environment(os.environ, endpoint, "").context
    except ClientError as error:
        return [*warnings, f"Commands will fail: {error}"]
    if context is not None and not context.check_hostname:
        warnings.append("Commands verify no certificate. Run: unset ONE_DISABLE_SSL_VERIFY")
    elif os.environ.get("ONE_CERT_DIR"):
        warnings.append("ONE_CERT_DIR outranks any other CA. Run: unset ONE_CERT_DIR")
    return warnings


def _other_clients(endpoint: str, authority: Path | None) -> str:
    """Return the settings with which pyone, Terraform and Ansible reach and verify the zone."""
    python = f"{endpoint!r}, 'NAME:PASSWORD'"
    terraform = f"OPENNEBULA_ENDPOINT={shlex.quote(endpoint)}"
    ansible = f"ONE_URL={shlex.quote(endpoint)}"
    if authority:
        python += f", https_verify={str(authority)!r}"
        terraform += f" SSL_CERT_FILE={shlex.quote(str(authority))}"
        ansible += f" REQUESTS_CA_BUNDLE={shlex.quote(str(authority))}"
    # No variable is exported: other programs would then trust this CA for every host.
    return (
        f"Other clients need a login (see {cite('clients')}), and these settings:\n"
        f"  pyone.OneServer({python})\n  {terraform} terraform ...\n"
        f"  {ansible} ansible-playbook ..."
    )


def _login(*, is_new: bool) -> str:
    """Return the next step. ``is_new`` means that commands went to another endpoint before."""
    try:
        name = find_session(os.environ).partition(":")[0]
    except CredentialsError:
        return "Next, log in:\n  oneuser login NAME"
    if not is_new:
        return f"Commands still log in as {name}."
    return (
        f"Commands now send the saved login of {name} to this zone. If it is another zone's, first"
        " run:\n  oneuser login NAME --force"
    )
