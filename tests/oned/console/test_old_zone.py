"""The console's pages do no work for terminated VMs."""

from oned.console.live import VIEWS
from tests.oned.resources.support.aged_zone import growing, record_queries


async def test_no_view_visits_terminated_vms(admin, alice, vm, database, monkeypatch):
    queries = record_queries(monkeypatch, type(database.reader))
    for browser in (admin, alice):
        for name in sorted(VIEWS.keys() - {"zone", "health"}):  # Those need real servers.
            await browser.view(view=name, limit=100)
            await browser.view(view=name, limit=100, id=vm)
    assert any("vm_pool_live" in sql for sql in queries)
    assert growing(queries) == []
