"""Builds ``onezone``, and adds the commands about a zone's servers.

For ``list`` and ``show``, it also adds the live status of zones and servers to their XML.
"""

import re
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path

import click
lazy from lxml.etree import _Element

from oned.cli.client import ApiError, Client, ClientError, UntrustedError
from oned.cli.command import argument
from oned.cli.programs.onezone import PROGRAM, SILENT
from oned.cli.programs.onezone.activation import activate
from oned.cli.programs.onezone.audit import audit
from oned.cli.programs.onezone.certificate import certificate
from oned.cli.programs.onezone.check import check
from oned.cli.programs.onezone.clock import clock_accept
from oned.cli.programs.onezone.connecting import connect
from oned.cli.programs.onezone.federation import federation
from oned.cli.programs.onezone.keys import adopt_key
from oned.cli.programs.onezone.leading import is_leader
from oned.cli.programs.onezone.manual import manual
from oned.cli.programs.onezone.notify import notify
from oned.cli.programs.onezone.reclaim import reclaim
from oned.cli.programs.onezone.serversync import serversync
from oned.cli.programs.onezone.standby import handover, promote
from oned.cli.programs.onezone.survey import STATUS_TIMEOUT_SECONDS
from oned.cli.programs.onezone.switching import set_endpoint
from oned.cli.terminal import echo
from oned.cli.toolkit import zones
from oned.cli.toolkit.builder import build
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import ZONE, CommandError
from oned.cli.toolkit.session import Session
from oned.cli.toolkit.zone_argument import always, zone_argument
from oned.manual import cite
lazy from oned.cli.programs.onezone import (
    first_server,
    invitations,
    survey,
    zone_advice,
)
lazy from oned.cli.programs.onezone.companions import command
lazy from oned.cli.settings import default_path
lazy from oned.cli.toolkit import own_zone
lazy from oned.config import kinds
lazy from oned.fitness import problem_list
lazy from oned.fitness.overview import Overview
lazy from oned.template import Template, Vector

UNKNOWN = "-"

BEST_SERVER = -1
"""The ID with which ``one.zone.transferleader`` picks the fittest server that is ready."""

_SECRETS = """\
Server {server} is no longer a member: the others refuse its certificate. Its disk still holds
secrets. Erase it, or change them on the servers that stay
(see {page}):
  keys of the servers, and of the CA if it was there
      oned pki rotate, three times
  key of the API's port
      oned pki api --host HOST --out DIRECTORY
  oneadmin's password
      oneuser passwd oneadmin PASSWORD, then .one/one_auth on every server
  serveradmin's password
      oneuser passwd serveradmin --sha256 PASSWORD, then .one/*_auth on every server
  one_key, with which attributes are encrypted
      a new one on every server, then onezone adopt-key --old FILE, then new values for these
  in a federation, the zone's key, which acts as any user in every zone
      onezone federation replace-key, after one_key
  the SSH key, with which servers log in to hosts
      a new .ssh/id_ed25519 on every server, and in place of the old one in hosts' authorized_keys
  users' password hashes and login tokens
      oneuser passwd USER PASSWORD\
"""

_STATUS_FIELDS = ("STATE", "TERM", "VOTEDFOR", "COMMIT", "LOG_INDEX", "FEDLOG_INDEX")


def _add_zone_status(session: Session, listed: Sequence[_Element]) -> None:
    """Query each listed zone, and add the elements that ``onezone list`` shows to its XML.

    FEDLOG_INDEX is the zone's position in the federation's log. CURRENT is ``*`` for the session's
    zone. The STATE of other zones is replaced with what they report, because in a federation only a
    zone itself records whether it is disabled.
    """
    own = None
    if len(listed) > 1:
        with suppress(ClientError):
            own = zones.answering(session.within(STATUS_TIMEOUT_SECONDS))
    entries = [zones.Listed.of(zone) for zone in listed]
    endpoints = [
        session.client.endpoint if entry.oid == own else entry.endpoint for entry in entries
    ]

    def ask(zone: zones.Listed, endpoint: str) -> tuple[str, str | None]:
        """Query a zone, and return its position in the federation's log ("-" if unknown) and STATE.

        STATE is fetched only from a zone that has an endpoint and is known not to be the session's.
        None means that the listed value stands.
        """
        client = session.client
        state = None
        if own not in (None, zone.oid) and zone.has_endpoint:
            try:
                client = zones.client_at(client, endpoint)
            except ClientError:
                return UNKNOWN, SILENT
            if (state := _state_of(client, zone)) == SILENT:
                return UNKNOWN, state
        return raft_status(client, endpoint).get("FEDLOG_INDEX", UNKNOWN), state

    with ThreadPoolExecutor(survey.STATUS_CALLS_AT_ONCE) as pool:
        answers = list(pool.map(ask, entries, endpoints))
    for zone, entry, (index, state) in zip(listed, entries, answers, strict=True):
        is_current = entry.endpoint == session.client.endpoint if own is None else entry.oid == own
        _add(zone, "FEDLOG_INDEX", index)
        _add(zone, "CURRENT", "*" if is_current else "")
        if state is not None and (element := zone.find("STATE")) is not None:
            element.text = state


def _state_of(client: Client, zone: zones.Listed) -> str:
    """Ask a zone for its own STATE, which any user may do. Return ``SILENT`` if that fails."""
    there = Session(lambda: client).within(STATUS_TIMEOUT_SECONDS)
    try:
        if zones.answering(there) == zone.oid:
            return there.document("one.zone.info", zone.oid).findtext("STATE", SILENT)
    except UntrustedError as error:
        echo(f"Warning: {error}", err=True)
    except ClientError:
        pass
    return SILENT


def _add_server_status(session: Session, shown: Sequence[_Element]) -> None:
    """Query each zone's servers, and add the live status that ``onezone show`` prints to its XML.

    That is each server's Raft status and impairments, and any notes about the zone's activation,
    standby role or takeover. For another zone of the federation, a note is printed, and STATE and
    SERVER_POOL are first replaced with that zone's own.
    """
    for zone in shown:
        client = session.client
        first = survey.ask(client, client.endpoint)
        status = first.status
        own = status.get("ZONE_ID", "0")
        if status.get("FEDLOG_INDEX", "-1") != "-1" and zone.findtext("ID") != own:
            echo(f"This is another zone of the federation. Commands go to zone {own}.", err=True)
            client, first = _fetch_servers(client, zone)
            status = first.status
        servers = zone.findall("SERVER_POOL/SERVER")
        answers = survey.ask_all(client, _endpoints(servers))
        _add_answers(servers, answers)
        if views := survey.views([first, *answers]):
            _add_fitness(zone, problem_list.combine(views))
        if advice := status.get("ACTIVATION_ADVICE"):
            _add(zone, "ACTIVATION_ADVICE", advice)
        elif phase := status.get("ACTIVATION"):
            _add(zone, "ACTIVATION", phase)
        if lag := status.get("STANDBY") or zone.findtext("SERVER_POOL/SERVER/STANDBY"):
            _add(zone, "STANDBY", lag)
        if word := status.get("TAKEOVER"):
            _add(zone, "TAKEOVER", word)


def _add_fitness(zone: _Element, fitness: Overview) -> None:
    """Add an IMPAIRMENT element to the zone's XML for each impairment of a server in ``fitness``.

    LEADERSHIP elements are added to explain why an impaired leader keeps leading. Nothing is added
    for a healthy zone.
    """
    for server in fitness.servers:
        for impairment in server.impairments:
            element = _add(zone, "IMPAIRMENT")
            for name, text in {"server_name": server.name, **asdict(impairment)}.items():
                _add(element, name.upper(), text)
    for concern in problem_list.of_leadership(fitness, ()):
        if concern.server:
            _add(zone, "LEADERSHIP", concern.text)


def _add(element: _Element, name: str, text: str | None = None) -> _Element:
    """Append a child with the tag ``name`` and this text to ``element``, and return the child."""
    child = element.makeelement(name)
    child.text = text
    element.append(child)
    return child


onezone = build(PROGRAM, in_list=_add_zone_status, in_show=_add_server_status)


@onezone.command("server-add")
@zone_argument()
@click.option("-n", "--name", metavar="server_name", help="Zone server name")
@click.option("-r", "--rpc", metavar="endpoint", help="Zone server RPC endpoint (a URL)")
@click.option("-g", "--grpc-endpoint", metavar="host:port", help="Zone server gRPC endpoint")
@click.option(
    "--peer",
    metavar="host:port",
    help="Where the other servers reach it (default: host of the RPC endpoint, port 2635)",
)
@connected
def server_add(
    session: Session,
    *,
    zoneid: str,
    name: str | None,
    rpc: str | None,
    grpc_endpoint: str | None,
    peer: str | None,
) -> None:
    """Add an OpenNebula server to this zone.

    It copies the leader's data first, and votes automatically once it has caught up. The only
    server of a zone may add itself, on its own machine, to choose its name and endpoint.
    valid options: name, rpc, grpc-endpoint, peer
    """
    if not name or not (rpc or grpc_endpoint):
        raise CommandError(
            "To add a server give its name and an endpoint:\n"
            "\t-n, --name: Zone server name\n"
            "\t-r, --rpc: Zone server RPC endpoint\n"
            "\t-g, --grpc-endpoint: Zone server gRPC endpoint"
        )
    server = {"NAME": name, "ENDPOINT": rpc or ""}
    if rpc:
        _check("--rpc", rpc, kinds.Endpoint())
    if grpc_endpoint:
        server["ENDPOINT_GRPC"] = grpc_endpoint
    if peer:
        _check("--peer", peer, kinds.HostPort())
        server["ENDPOINT_PEER"] = peer
    zone = session.identify(ZONE, zoneid)
    if first_server.add_itself(session, zone, server):
        return
    template = Template()
    template.set("SERVER", Vector(server))
    session.act(
        ZONE,
        zone,
        "server added",
        lambda number: session.call("one.zone.addserver", number, template.to_text()),
    )
    servers = session.document("one.zone.info", zone).findall("SERVER_POOL/SERVER")
    add_status(session.client, servers)
    for warning in zone_advice.after_adding(servers, name):
        echo(warning, err=True)
    invitations.offer(lambda: session.document("one.zone.info", zone), name)


@onezone.command("server-invite")
@zone_argument()
@argument("serverid")
@connected
def server_invite(session: Session, zoneid: str, serverid: str) -> None:
    """Print the command that makes a machine a server of this zone.

    Run this as root on the server that has the zone's CA, after adding the server. The printed
    command works once, within an hour.
    """
    session = own_zone.session_for(session, default_path())
    zone = session.document("one.zone.info", session.identify(ZONE, zoneid))
    echo(invitations.invite(zone, serverid))


@onezone.command("server-del")
@zone_argument()
@argument("serverid")
@connected
def server_del(session: Session, zoneid: str, serverid: str) -> None:
    """Delete an OpenNebula server from this zone.

    Prints the secrets that it still knows to standard error.
    """
    zone = session.identify(ZONE, zoneid)
    server = _server_id(session, zone, serverid)
    session.act(
        ZONE,
        zone,
        "server deleted",
        lambda number: session.call("one.zone.delserver", number, server),
    )
    echo(
        _SECRETS.format(server=serverid, page=cite("replace-a-server#secrets-of-a-removed-server")),
        err=True,
    )


@onezone.command("server-reset")
@zone_argument()
@argument("serverid")
@connected
def server_reset(session: Session, zoneid: str, serverid: str) -> None:
    """Reset a follower: the leader sends it a fresh snapshot of the database."""
    zone = session.identify(ZONE, zoneid)
    server = _server_id(session, zone, serverid)
    session.act(
        ZONE,
        zone,
        "server reset",
        lambda number: session.call("one.zone.resetserver", number, server),
    )


@onezone.command("server-promote")
@zone_argument()
@argument("serverid", required=False)
@click.option(
    "--despite",
    metavar="names",
    help='Keep it as the leader despite these impairments, such as "clock,hosts", or "all"',
)
@connected
def server_promote(
    session: Session, zoneid: str, serverid: str | None, despite: str | None
) -> None:
    """Transfer leadership to a server, or to the fittest one if none is named (switchover).

    Changes that arrive meanwhile wait for the new leader; none is lost. An impaired server gets
    a warning, and hands over again if another is fitter. With --despite, it stays until
    "onezone server-release". "onezone check" names the impairments.

    A single number is the zone's ID. So give the server's name, or both IDs.
    """
    if despite is not None and (serverid is None or not despite.strip(", ")):
        raise CommandError('--despite needs a server, and names of impairments or "all".')
    zone = session.identify(ZONE, zoneid)
    server = BEST_SERVER if serverid is None else _server_id(session, zone, serverid)
    accepted = [despite] if despite else []
    try:
        leader = session.call("one.zone.transferleader", zone, server, *accepted)
    except ApiError:
        if serverid is None:
            with suppress(ClientError):
                _refuse_server_as_zone(session, zone)
        raise
    echo(f"Server {leader} leads zone {zone}.")
    if despite:
        echo(f"It is kept despite {despite}, until: onezone server-release {zone}")


def _refuse_server_as_zone(session: Session, number: int) -> None:
    """Raise ``CommandError`` if no zone has this ID, because the user probably means a server."""
    ids = [zone.findtext("ID") for zone in session.pool(ZONE)]
    if ids and str(number) not in ids:
        raise CommandError(
            f"There is no zone {number}. To make server {number} the leader, give its name, or run:"
            f" onezone server-promote {zones.answering(session) or 0} {number}"
        )


@onezone.command("server-release")
@zone_argument()
@connected
def server_release(session: Session, zoneid: str) -> None:
    """Undo "server-promote --despite", so that an impaired leader may step down again.

    If it is still impaired, it hands over to a fitter server.
    """
    session.act(
        ZONE,
        session.identify(ZONE, zoneid),
        "leader released",
        lambda number: session.call("one.zone.releaseleader", number),
    )


@onezone.command("level")
@zone_argument(is_harmless=lambda given: given["held"] is None)
@click.option("--hold/--release", "held", default=None, help="Hold the level, or let it rise again")
@connected
def level(session: Session, zoneid: str, held: bool | None) -> None:
    """Show the zone's feature level, or hold it during an upgrade to allow a downgrade.

    The level rises automatically once all servers are upgraded. That enables the new features, and
    rules out a downgrade. To be able to downgrade, hold the level first.
    """
    zone = session.identify(ZONE, zoneid)
    if held is None:
        with suppress(ApiError):  # Only administrators may ask which zone answers.
            if zone != (own := session.zone_id()):
                raise CommandError(f"This endpoint belongs to zone {own}: add --zone {zone}")
        echo(str(session.call("one.zone.level")))
    else:
        echo(str(session.call("one.zone.holdlevel", zone, held)))


@onezone.command("migrations")
@zone_argument(is_harmless=always)
@connected
def migrations(session: Session, zoneid: str) -> None:
    """Show the progress of the data migrations that follow an upgrade or a new key."""
    zone = session.identify(ZONE, zoneid)
    unfinished = session.document("one.zone.migrations", zone)
    for job in unfinished:
        echo(f"{job.findtext('NAME')}: {job.findtext('DONE')} of {job.findtext('TOTAL')} rows")
    if not len(unfinished):
        echo("No data migration is in progress")


onezone.add_command(activate)
onezone.add_command(adopt_key)
onezone.add_command(certificate)
onezone.add_command(notify)
onezone.add_command(check)
onezone.add_command(connect)
onezone.add_command(federation)
onezone.add_command(is_leader)
onezone.add_command(manual)
onezone.add_command(clock_accept)
onezone.add_command(reclaim)
onezone.add_command(audit)
onezone.add_command(handover)
onezone.add_command(promote)
onezone.add_command(serversync)
onezone.add_command(set_endpoint)


@onezone.command("configure")
@click.argument("programs", nargs=-1, type=click.Choice(["fireedge", "oneflow"]))
@click.option(
    "-c",
    "--config",
    type=click.Path(path_type=Path, dir_okay=False),
    help="The oned.conf of the server on this machine  [default: /etc/one/oned.conf]",
)
@click.option(
    "--open-events",
    is_flag=True,
    help="Also set HM_MAD in oned.conf to port 2101 on all addresses, for a FireEdge that uses the"
    " floating IP. That port has no login: protect it with a firewall",
)
@click.option("--dry-run", is_flag=True, help="Only show what would change")
@connected
def configure(
    session: Session, programs: tuple[str, ...], config: Path | None, **flags: bool
) -> None:
    """Write the settings and keys of FireEdge and OneFlow on this server, or of the one named.

    The addresses in fireedge-server.conf and oneflow-server.conf in /etc/one are set, and other
    settings are kept. The keys go to /var/lib/one/.one. A running service whose files changed is
    restarted. Repeat this when an address or serveradmin's password has changed, and then run
    "onezone serversync" on the other servers.
    """
    path = config or default_path()
    command.configure(own_zone.session_for(session, path), programs, path, **flags)


def _check(option: str, text: str, kind: kinds.Kind) -> None:
    """Raise a ``CommandError`` that names ``option`` unless ``text`` parses as ``kind``."""
    try:
        kind.parse(text)
    except ValueError as error:
        raise CommandError(f'{option} "{text}": must be {error}') from None


def _server_id(session: Session, zone: int, text: str) -> int:
    """Convert a server's name or number to its ID. Raise ``CommandError`` for an unknown name."""
    if re.fullmatch(r"[0-9]{1,9}", text):
        return int(text)
    document = session.document("one.zone.info", zone)
    for server in document.iterfind("SERVER_POOL/SERVER"):
        if server.findtext("NAME") == text:
            return int(server.findtext("ID") or -1)
    raise CommandError(f"Server {text} not found in zone {zone}.")


def raft_status(client: Client, endpoint: str) -> dict[str, str]:
    """Fetch the fields of ``one.zone.raftstatus`` from one server; empty if the call fails."""
    return survey.ask(client, endpoint, fitness=False).status


def _fetch_servers(client: Client, zone: _Element) -> tuple[Client, survey.Answer]:
    """Replace STATE and SERVER_POOL in another zone's XML with what that zone reports.

    Returns a client for that zone, and the status of the server at its endpoint. If the zone cannot
    be asked, a warning is printed, and the result is ``client`` with an empty answer.
    """
    listed = zones.Listed.of(zone)
    try:
        other = zones.enter(Session(lambda: client), listed).within(STATUS_TIMEOUT_SECONDS)
        reported = other.document("one.zone.info", listed.oid)
    except (ClientError, CommandError) as error:
        echo(f"Its servers and state are unknown: {error}", err=True)
        return client, survey.Answer()
    for name in ("STATE", "SERVER_POOL"):
        if (old := zone.find(name)) is not None and (new := reported.find(name)) is not None:
            zone.replace(old, new)
    return other.client, survey.ask(other.client, listed.endpoint)


def _endpoints(servers: Sequence[_Element]) -> list[str]:
    return [server.findtext("ENDPOINT") or "" for server in servers]


def add_status(client: Client, servers: Sequence[_Element]) -> None:
    """Add each server's Raft status to its SERVER element."""
    _add_answers(servers, survey.ask_all(client, _endpoints(servers), fitness=False))


def _add_answers(servers: Sequence[_Element], answers: Sequence[survey.Answer]) -> None:
    """Copy the Raft status in each answer into the corresponding SERVER element."""
    for server, status in zip(servers, (it.status for it in answers), strict=True):
        for name in _STATUS_FIELDS:
            missing = "error" if name == "STATE" else UNKNOWN
            _add(server, name, status.get(name, missing))
        for name in ("TROUBLE", "STANDBY"):
            if name in status:
                _add(server, name, status[name])
