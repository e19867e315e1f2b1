"""Declares ``onezone``, which manages zones, their servers and their federation.

Continue with ``commands``, which has the commands about servers, and adds those of the other
modules. ``survey`` asks the servers for their status. ``connecting`` sets up a client, after
``first_contact`` has verified the zone.
"""

lazy from lxml.etree import _Element

from oned.cli.declare.parameters import TemplateFile
from oned.cli.declare.program import (
    DELETE,
    RENAME,
    UPDATE,
    Column,
    Command,
    Program,
    Section,
    create,
    identity,
    name,
)
from oned.cli.declare.values import figure, text, word

SILENT = "silent"
"""The STATE that ``onezone list`` gives a zone of the federation that does not answer."""

_STATES = {"0": "on", "1": "off", SILENT: "err"}
_ROLES = {"0": "solo", "1": "candidate", "2": "follower", "3": "leader"}
_PHASES = {
    "inactive": "Not activated: it contacts no host. See 'onezone activate --help'",
    "activating": "Being activated",
}
_SERVERS = "SERVER_POOL/SERVER"


def _troubled(zone: _Element) -> list[_Element]:
    """Return the zone's SERVER elements that have a TROUBLE message."""
    return [server for server in zone.iterfind(_SERVERS) if server.findtext("TROUBLE")]


def _trouble(server: _Element) -> str:
    """Return the server's name, followed by its TROUBLE message."""
    return f"{server.findtext('NAME')} {server.findtext('TROUBLE')}"


PROGRAM = Program(
    noun="zone",
    plural="zones",
    columns=(
        # The command line adds CURRENT and FEDLOG_INDEX to each zone.
        Column("CURRENT", "The zone that commands go to", 1, text("CURRENT")),
        identity(),
        name(),
        Column("ENDPOINT", "Endpoint", 45, text("TEMPLATE/ENDPOINT"), left=True),
        Column("FED_INDEX", "Federation log index", 10, figure("FEDLOG_INDEX"), left=True),
        Column("STAT", "State", 4, word("STATE", _STATES), left=True),
    ),
    sections=(
        Section(
            "ZONE {ID} INFORMATION",
            (
                ("ID", text("ID")),
                ("NAME", text("NAME")),
                ("STATE", word("STATE", {"0": "ENABLED", "1": "DISABLED"})),
            ),
            18,
        ),
        Section(
            "",
            rows="ACTIVATION",
            columns=(Column("IMPORTED ZONE", "", 13, word(".", _PHASES), left=True, adjusts=True),),
            optional=True,
        ),
        Section(
            "",
            rows="ACTIVATION_ADVICE",
            columns=(Column("RESTORED ZONE", "", 13, text("."), left=True, adjusts=True),),
            optional=True,
        ),
        Section(
            "",
            rows="STANDBY",
            columns=(Column("STANDBY", "", 13, text("."), left=True, adjusts=True),),
            optional=True,
        ),
        Section(
            "",
            rows="TAKEOVER",
            columns=(Column("TAKEOVER", "", 13, text("."), left=True, adjusts=True),),
            optional=True,
        ),
        Section(
            "ZONE SERVERS",
            rows=_SERVERS,
            columns=(
                Column("ID", "", 2, text("ID")),
                Column("NAME", "", 15, text("NAME"), left=True),
                Column("ENDPOINT", "", 63, text("ENDPOINT"), left=True),
            ),
            optional=True,
            apart=2,
        ),
        Section(
            "HA & FEDERATION SYNC STATUS",
            rows=_SERVERS,
            columns=(
                Column("ID", "", 2, text("ID")),
                Column("NAME", "", 15, text("NAME"), left=True),
                Column("STATE", "", 10, word("STATE", _ROLES, other="error"), left=True),
                Column("TERM", "", 10, text("TERM"), left=True),
                Column("INDEX", "", 10, text("LOG_INDEX"), left=True),
                Column("COMMIT", "", 10, text("COMMIT"), left=True),
                Column("VOTE", "", 5, text("VOTEDFOR"), left=True),
                Column("FED_INDEX", "", 10, text("FEDLOG_INDEX"), left=True),
            ),
            optional=True,
        ),
        Section(
            "",
            rows=_troubled,
            columns=(Column("TROUBLE", "", 10, _trouble, left=True, adjusts=True),),
            optional=True,
        ),
        Section(
            "IMPAIRMENTS",
            rows="IMPAIRMENT",
            columns=(
                Column("SERVER", "", 15, text("SERVER_NAME"), left=True, adjusts=True),
                Column("IMPAIRMENT", "", 11, text("NAME"), left=True, adjusts=True),
                Column("SEVERITY", "", 8, text("SEVERITY"), left=True),
                Column("DETAIL", "", 6, text("DETAIL"), left=True, adjusts=True),
            ),
            optional=True,
        ),
        Section(
            "",
            rows="LEADERSHIP",
            columns=(Column("LEADERSHIP", "", 10, text("."), left=True, adjusts=True),),
            optional=True,
        ),
        Section("ZONE TEMPLATE", template="TEMPLATE"),
    ),
    commands=(
        create(TemplateFile()),
        DELETE,
        UPDATE,
        RENAME,
        Command(
            "enable", "Make read-only zones writable again.", "enable zone", parameters=(True,)
        ),
        Command(
            "disable",
            "Make zones read-only.",
            "disable zone",
            method="enable",
            parameters=(False,),
        ),
    ),
    lists=("SERVER", "ZONE/IMPAIRMENT", "ZONE/LEADERSHIP"),
)
