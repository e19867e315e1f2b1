"""What a server does with the schema that it finds in MySQL."""

from dataclasses import replace

import pytest

from oned.base.errors import StorageError
from oned.raft.types import Configuration, Index, Term
from oned.storage.mirror_plan import Local, Server, Task, decide
from oned.storage.mirror_schema import Replica
from oned.storage.server_state import ServerState

MINE = ServerState("mine", zone_uuid="zone", initialised=True, applied=Index(9))
EMPTY = ServerState("mine")
OWN = Replica("server-0", "mine", "zone", Index(9), Term(1), Configuration())
OTHERS = replace(OWN, server="server-1", disk="other")
DUMP = replace(OTHERS, was_restored=True)


def task(found, state, *, solo=False, creates_zone=False, **more) -> Task:
    local = Local(state, **{"others": True, "is_in_log": True} | more)
    return decide(found, Server("server-0", solo, creates_zone), local, "opennebula")


@pytest.mark.parametrize(
    ("found", "state", "more", "expected"),
    [
        (None, MINE, {}, Task.FILL),
        (None, EMPTY, {"fresh": True}, Task.NOTHING),
        # It was being filled, or never was.
        (replace(OWN, index=Index(-1)), MINE, {}, Task.FILL),
        (replace(OWN, index=Index(-1)), EMPTY, {"fresh": True, "solo": True}, Task.NOTHING),
        (OWN, MINE, {}, Task.NOTHING),
        (replace(OWN, index=Index(7)), MINE, {}, Task.CATCH_UP),
        # The log does not go back so far, or holds another entry there.
        (replace(OWN, index=Index(7)), MINE, {"is_in_log": False}, Task.FILL),
        # After a power cut: the log has it, and it is applied here again.
        (replace(OWN, index=Index(10)), MINE, {}, Task.NOTHING),
        # A backup was restored, or the zone was rebuilt on this server.
        (replace(OWN, disk="former"), MINE, {}, Task.FILL),
        # A dump of the same server, from before: the zone is further.
        (replace(OWN, index=Index(7), was_restored=True), MINE, {}, Task.CATCH_UP),
        (replace(OWN, was_restored=True), MINE, {"others": False, "is_in_log": False}, Task.FILL),
        (replace(OWN, disk="former", was_restored=True), MINE, {}, Task.FILL),
        # The server had its host's name, with this database or in a zone of its own.
        (replace(OWN, server="fe0", zone_uuid=""), MINE, {}, Task.NOTHING),
        (replace(OTHERS, zone_uuid="alone"), MINE, {"former_disks": {"other"}}, Task.FILL),
        (replace(OTHERS, zone_uuid="alone"), EMPTY, {"former_disks": {"other"}}, Task.NOTHING),
        (DUMP, EMPTY, {"fresh": True}, Task.TAKE),
        # The zone has more than the dump, and sends it in the place of a damaged database.
        (DUMP, EMPTY, {}, Task.NOTHING),
        # The state directory was lost: with a zone, its leader knows more.
        (OWN, EMPTY, {"fresh": True}, Task.NOTHING),
        (OWN, EMPTY, {"fresh": True, "solo": True}, Task.TAKE),
    ],
)
def test_task(found, state, more, expected):
    assert task(found, state, **more) is expected


@pytest.mark.parametrize(
    ("found", "state", "more", "said"),
    [
        (OTHERS, MINE, {}, "holds the tables of server-1, and this is server-0"),
        (OTHERS, EMPTY, {"fresh": True}, "holds the tables of server-1, and this is server-0"),
        (DUMP, MINE, {}, "a dump was restored"),
        (replace(OWN, disk="other", zone_uuid="test"), MINE, {}, "server-0 in another zone"),
        (OWN, EMPTY, {"fresh": True, "creates_zone": True}, "holds a zone up to entry 9"),
        # Nobody but the administrator knows whether this server was to go back.
        (replace(OWN, disk="former", was_restored=True), MINE, {"others": False}, "a dump was"),
    ],
)
def test_refused(found, state, more, said):
    with pytest.raises(StorageError, match=said):
        task(found, state, **more)
