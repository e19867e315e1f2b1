"""Defines ``onezone is-leader``, with which a job that all servers start runs on only one."""

import os
from dataclasses import replace

import click

from oned.cli.abbreviations import Abbreviating
from oned.cli.client import Client, ClientError, client_from_environment
from oned.cli.credentials import find_session
from oned.cli.terminal import echo
lazy from oned.cli.programs.onezone import survey
lazy from oned.cli.toolkit import own_zone
lazy from oned.cli.toolkit.outages import is_outage

EXIT_NOT_LEADER = 1


@click.command("is-leader", cls=Abbreviating)
@click.option("-v", "--verbose", is_flag=True, help="Also print the answer")
def is_leader(*, verbose: bool) -> None:
    """Exit with 0 if this machine's server leads the zone, for cron jobs that must run once.

    A quorum must confirm the leader. The exit code is 1 on any other server, and 255 if the server
    cannot be asked. ONE_XMLRPC names another server to ask; the file one_endpoint is ignored.
    """
    session = find_session(os.environ)
    if endpoint := os.environ.get("ONE_XMLRPC"):
        client = client_from_environment(os.environ, endpoint, session)
    else:
        client = own_zone.this_server(session)
    leads = _leads(client)
    if verbose:
        echo(f"{client.endpoint} {'leads' if leads else 'does not lead'} its zone.")
    if not leads:
        raise click.exceptions.Exit(EXIT_NOT_LEADER)


def _leads(client: Client) -> bool:
    """Return True if the server leads in one term before and after a read that needs a quorum."""

    def ask() -> survey.Answer:
        answer = survey.ask(client, client.endpoint, fitness=False)
        if answer.error:
            raise answer.error
        return answer

    if not (before := ask()).leads:
        return False
    pinned = client.at(client.endpoint, timeout_seconds=survey.STATUS_TIMEOUT_SECONDS)
    try:
        zone = int(before.status.get("ZONE_ID", 0))
        replace(pinned, linearizable=True).call("one.zone.info", zone)
    except ClientError as error:
        if is_outage(error):
            return False
        raise
    return (after := ask()).leads and after.status.get("TERM") == before.status.get("TERM")
