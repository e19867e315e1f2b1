"""``onehost check``: has the leader check a host, and prints the problems."""

import re
from contextlib import suppress
from functools import partial

import click
lazy from lxml.etree import _Element

from oned.cli.command import EXIT_ERROR, ResourceCommand, argument
from oned.cli.terminal import echo
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import document_options
lazy from oned.cli.client import ApiError
lazy from oned.cli.toolkit.documents import print_document
lazy from oned.cli.toolkit.outages import through_outages
lazy from oned.cli.toolkit.session import Session

ANSWER_SECONDS = 100.0
"""Longer than the server's own limit, so that its explanation arrives."""

_LISTS = ("FINDING", "SKIPPED/TEXT", "NOTES/TEXT")


@click.command("check", cls=ResourceCommand)
@argument("hostid")
@document_options
@connected
def check(session: Session, hostid: str, form: str | None) -> None:
    """Check a host or a storage host now, and list what will not work, with the fixes.

    It repairs nothing, except that it removes storage hosts' SSH keys from a hypervisor. What could
    not be checked goes to standard error, as do the features that the host lacks. The exit code is
    0 if there is no finding.
    """
    report = _ask(session, hostid)
    findings = report.findall("FINDINGS/FINDING")
    if form:
        print_document(report, form, lists=_LISTS)
    else:
        for entry in findings:
            echo(f"{entry.findtext('SEVERITY')}: {entry.findtext('TEXT')}")
        for entry in report.iterfind("SKIPPED/TEXT"):
            echo(f"Not checked: {entry.text}", err=True)
        for entry in report.iterfind("NOTES/TEXT"):
            echo(f"Note: {entry.text}", err=True)
        count = f"{len(findings) or 'no'} {'problem' if len(findings) == 1 else 'problems'}"
        echo(f"{report.findtext('NAME')}: {count} found")
    if findings:
        raise click.exceptions.Exit(EXIT_ERROR)


def _ask(session: Session, host: str) -> _Element:
    """Call ``one.host.check`` for a host's ID or name, and return the report.

    The check is retried if the leader fails during it, but not if the zone never answered.
    """
    with suppress(ApiError):  # The zone has answered. If this is a refusal, the check gets it too.
        session.call("one.system.version")
    patient = session.within(max(ANSWER_SECONDS, session.client.timeout_seconds))
    named = (int(host), "") if re.fullmatch(r"\d{1,9}", host) else (-1, host)
    return through_outages(partial(patient.document, "one.host.check", *named))
