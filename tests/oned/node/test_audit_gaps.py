"""The trail says when a server had auditing off, also when leadership moves."""

import pytest

from oned.api.auditor import Auditor
from oned.model.access.callers import SERVER
from oned.model.audit import gaps, records
from oned.model.calls.call import AuditEvent
from oned.model.calls.draft import Draft
from oned.model.tables import attributes
from tests.oned.node.zone_of_nodes import until
from tests.oned.node.zone_with_api import running_zone_with_api

pytestmark = pytest.mark.usefixtures("virtual_time")


def write(call, text):
    call.audit_event = AuditEvent(SERVER)
    with Draft(call) as draft:
        draft.put(attributes.ROWS, attributes.Attribute("NOTE", text))


async def test_gaps_follow_the_setting_and_the_leader(tmp_path):
    async with running_zone_with_api(tmp_path, servers=2) as zone:
        first, second = servers = [api.internals for api in zone.apis.values()]
        auditors = [Auditor(server.dispatcher) for server in servers]

        def trail(server):
            shown = map(records.shown, records.RECORDS.find(server.services.database.reader))
            of_gaps = (record for record in shown if record["call"].startswith("audit."))
            return [(record["call"], *record["parameters"].values()) for record in of_gaps]

        async def report():
            for server, auditor in 2 * list(zip(servers, auditors, strict=True)):
                await server.services.freshness.confirm()
                await auditor.report_gaps()

        async def hand_over(old, new):
            await old.services.database.transfer_leadership()
            await until(new.services.database.leads)

        second.services.audit.is_enabled = False
        await first.dispatcher.changes.decide(write, "recorded")
        await report()
        assert trail(first) == [("audit.off", "other calls", 1)]

        await hand_over(first, second)
        for text in ("not recorded", "neither"):
            await second.dispatcher.changes.decide(write, text)
            assert trail(second)[1:] == [("audit.off", "changes", 1)]
            await report()

        await hand_over(second, first)
        await report()
        assert trail(first)[2:] == [("audit.on", "changes", 1)]

        second.services.audit.is_enabled = True
        await report()
        assert trail(first)[3:] == [("audit.on", "other calls", 1)]
        assert not gaps.open_gaps(first.services.database.reader)


def test_the_gap_of_a_deleted_server_ends():
    member, deleted = (gaps.Gap(gaps.OTHER_CALLS, server_id) for server_id in (1, 2))
    assert gaps.still_open({member, deleted}, 0, [0, 1], is_on=True) == {member}
