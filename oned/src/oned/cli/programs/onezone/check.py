"""``onezone check``: collects the problems that a zone's servers report, and prints them.

A *concern* is one finding with its remedy: a problem, or a mere notice.
"""

from dataclasses import asdict, dataclass, replace

import click
from lxml import etree

from oned.cli.client import ApiError
from oned.cli.command import ResourceCommand, argument
from oned.cli.programs.onezone import survey
from oned.cli.terminal import echo
from oned.cli.toolkit import zones
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import ZONE, CommandError, document_options
from oned.cli.toolkit.session import Session
from oned.fitness.impairments import DATABASE
from oned.fitness.overview import Overview
from oned.fitness.problems import Concern
from oned.model.calls.failures import Code, FailureKind
lazy from oned.cli.toolkit.documents import print_document
lazy from oned.fitness import problem_list

EXIT_PROBLEMS = 1

_NOT_ABOUT_A_FAILOVER = (
    'A problem that is "not about a failover" does not keep another server from taking over. It'
    " changes the exit code only with --all."
)
_LISTS = ("SERVERS/SERVER", "FINDING")


@dataclass(frozen=True, slots=True)
class _Result:
    """The servers' states, and the findings."""

    zone: Overview
    concerns: list[Concern]

    @property
    def problems(self) -> int:
        """The number of concerns that are more severe than a notice."""
        return sum(concern.severity != problem_list.NOTICE for concern in self.concerns)

    def of_failover(self) -> _Result:
        """Return a copy with only the concerns that affect a failover."""
        return replace(self, concerns=[concern for concern in self.concerns if concern.failover])


@click.command("check", cls=ResourceCommand)
@argument("zoneid", required=False)
@click.option("--strict", is_flag=True, help="Also exit with 1 for a notice")
@click.option(
    "--all",
    "counts_all",
    is_flag=True,
    help="Also exit with 1 for problems that concern no failover",
)
@document_options
@connected
def check(
    session: Session, zoneid: str | None, strict: bool, counts_all: bool, form: str | None
) -> None:
    """Check the zone's health: list its current problems, and how to fix each.

    It changes nothing, and needs no leader. It is enough to reach one server.
    The exit code is 1 if a problem concerns the next failover, 255 if the zone could not be
    checked, and else 0. With --all, other problems count too, such as an overdue backup or a full
    network. Notices, such as differing settings or a zone of one server, are no problems.
    """
    session, number = _enter(session, zoneid)
    zone = session.document("one.zone.info", number)
    result = _examine(session, zone)
    if form:
        print_document(_document(zone, result), form, lists=_LISTS)
    else:
        _print(result)
        echo(f"{zone.findtext('NAME')}: {_summary(result)}")
        if result.problems > result.of_failover().problems:
            echo(_NOT_ABOUT_A_FAILOVER, err=True)
    counted = result if counts_all else result.of_failover()
    if counted.problems or (strict and counted.concerns):
        raise click.exceptions.Exit(EXIT_PROBLEMS)


def _enter(session: Session, zoneid: str | None) -> tuple[Session, int]:
    """Return a session with the zone ``zoneid`` (default: the current one), and that zone's ID.

    A zone must be asked directly, because the other zones of a federation do not list its servers.

    Raises:
        CommandError: another zone answers at the zone's endpoint.
    """
    wanted = None if zoneid is None else session.identify(ZONE, zoneid)
    own = _zone_id(session)
    if wanted is None or wanted == own:
        return session, own
    endpoint = session.zone_endpoint(str(wanted))
    client = zones.client_at(session.client, endpoint)
    other = Session(lambda: client)
    if (reached := _zone_id(other)) != wanted:
        raise CommandError(f"The ENDPOINT of zone {wanted}, {endpoint}, belongs to zone {reached}.")
    return other, wanted


def _zone_id(session: Session) -> int:
    """Fetch the ID of the session's zone, adding advice to a permission or database error."""
    try:
        return session.zone_id()
    except ApiError as error:
        if error.kind is FailureKind.TRANSIENT and error.code == Code.INTERNAL:
            raise CommandError(
                f"{error}\nTo check the zone, name another server with --endpoint. A server that"
                f" cannot read its database is impaired [{DATABASE.name}]. Its log has the remedy."
            ) from None
        if error.code != Code.AUTHORIZATION:
            raise
        raise CommandError(
            f"{error}\nChecking a zone needs the right ADMIN on it: run this as oneadmin."
        ) from None


def _examine(session: Session, zone: etree._Element) -> _Result:
    """Query all of the zone's servers, and merge their reports. Raise if none gives one.

    Servers tell each other all their findings. So nothing is missing if this machine cannot reach
    their own endpoints, as from outside a Kubernetes cluster.
    """
    members = zone.findall("SERVER_POOL/SERVER")
    endpoints = [session.client.endpoint, *(member.findtext("ENDPOINT", "") for member in members)]
    first, *rest = survey.ask_all(session.client, endpoints)
    is_solo = first.status.get("STATE") == "0"  # whatever the zone lists
    views = survey.views([first] if is_solo else [first, *rest])
    if not views:
        assert first.error is not None
        raise first.error
    return _Result(problem_list.combine(views), problem_list.standing(*views))


def _print(result: _Result) -> None:
    """Print each server's state and concerns, and then the zone's concerns."""
    leader = problem_list.leader_of(result.zone)
    for server in result.zone.servers:
        echo(f"{server.name}{' (leader)' if server is leader else ''}: {server.state}")
        _print_concerns(result, server.name, indent="  ")
    _print_concerns(result, "", indent="")


def _print_concerns(result: _Result, server: str, *, indent: str) -> None:
    """Print the concerns about ``server``, or for "" about the zone, with their remedies."""
    for concern in result.concerns:
        if concern.server == server:
            echo(f"{indent}{concern.severity}: {concern.text} [{concern.name}]")
            echo(f"{indent}  {concern.remedy}")


def _summary(result: _Result) -> str:
    """Return a line such as "2 problems found, 1 notice"."""
    problems = result.problems
    notices = len(result.concerns) - result.problems
    text = f"{problems or 'no'} {'problem' if problems == 1 else 'problems'} found"
    if others := problems - result.of_failover().problems:
        text += f" ({others} not about a failover)"
    return text + (f", {notices} {'notice' if notices == 1 else 'notices'}" if notices else "")


def _document(zone: etree._Element, result: _Result) -> etree._Element:
    """Return the result as a ZONE_CHECK element, for XML, JSON or YAML output."""
    root = etree.Element("ZONE_CHECK")
    _fill(root, id=zone.findtext("ID"), name=zone.findtext("NAME"), problems=result.problems)
    _fill(root, failover_problems=result.of_failover().problems)
    servers, findings = (etree.SubElement(root, tag) for tag in ("SERVERS", "FINDINGS"))
    leader = problem_list.leader_of(result.zone)
    for server in result.zone.servers:
        roles = {"voter": int(server.voter), "leads": int(server is leader)}
        _fill(
            etree.SubElement(servers, "SERVER"),
            id=server.id,
            name=server.name,
            state=server.state,
            **roles,
        )
    for concern in result.concerns:
        _fill(
            etree.SubElement(findings, "FINDING"),
            **asdict(concern) | {"failover": int(concern.failover)},
        )
    return root


def _fill(element: etree._Element, **fields: object) -> None:
    """Append a child to ``element`` for each keyword, with the upper-case keyword as its tag."""
    for name, value in fields.items():
        etree.SubElement(element, name.upper()).text = str(value)
