"""A preview or page reads no more rows in a large zone than in a small one, and stays current."""

import pytest

from oned.console.views import cost
from oned.resources.datastores import measurements
from oned.resources.hosts.model import MONITORED, Host
from oned.resources.vms.scheduler import choice
from oned.template import Template
from tests.oned.console.browser import describe
from tests.oned.resources.support.life_cycle import SPACE

NETWORK = "NAME=lan VN_MAD=dummy BRIDGE=br0 AR=[TYPE=IP4, IP=10.0.0.1, SIZE=9]"


@pytest.fixture
def rows_read(database, monkeypatch):
    """Return the rows that a request reads when it is repeated."""
    counts = []
    read = database.rows

    def counting(sql, parameters=()):
        counts.append(len(found := read(sql, parameters)))
        return found

    monkeypatch.setattr(database, "rows", counting)

    async def measure(request):
        await request()
        counts.clear()
        await request()
        return sum(counts)

    return measure


@pytest.fixture
def add_hosts(one, database):
    async def add(*names, models="Nehalem"):
        for name in names:
            host = Host.load(database, await one("host.allocate", name, "dummy", "dummy", -1))
            host.state = MONITORED
            host.share.update(MAX_CPU=800, MAX_MEM=2**30, MAX_DISK=2**20, FREE_DISK=2**20)
            host.template = Template.parse(f'KVM_CPU_MODELS="{models}"')
            sql = "UPDATE host_pool SET body = ? WHERE oid = ?"
            database.connection.execute(sql, (host.body(), host.oid))

    return add


@pytest.fixture
async def small(admin, one, add_hosts):
    """Two hosts, a template, and a VM on the first host."""
    await add_hosts("home", "other")
    await admin.api.changes.decide(measurements.record, 0, {"outcome": "done", "space": SPACE})
    await one("template.allocate", "NAME=web CPU=1 MEMORY=64")
    await one("vm.deploy", await one("vm.allocate", "CPU=1 MEMORY=64", True), 0)


@pytest.mark.parametrize("form", ["vm-create", "vm-install", "host-flush", "vm-cpu-model"])
@pytest.mark.usefixtures("small")
async def test_a_preview_reads_no_more_rows_with_more_hosts(admin, add_hosts, rows_read, form):
    def preview():
        return describe(admin, form, 0, **({"NIC0": "none"} if form == "vm-create" else {}))

    few = await rows_read(preview)
    await add_hosts(*(f"h{it}" for it in range(40)))
    assert await rows_read(preview) == few


@pytest.mark.usefixtures("small")
async def test_a_new_vm_is_tried_on_all_hosts_only_if_none_fits(admin, monkeypatch):
    tried = []
    examine = choice.examine
    monkeypatch.setattr(choice, "examine", lambda *it: tried.append(it[1].oid) or examine(*it))
    assert "No host" not in str((await describe(admin, "vm-create", 0, NIC0="none"))["notes"])
    assert tried == [1]
    waiting = await describe(admin, "vm-create", 0, NIC0="none", CPU="9", HOLD="YES")
    assert waiting["notes"][-1].endswith("it would wait. home and 1 more: Not enough CPU.")


@pytest.mark.usefixtures("small")
async def test_previews_follow_the_hosts_and_parse_only_changed_ones(
    admin, one, add_hosts, monkeypatch
):
    async def models():
        (field,) = (await describe(admin, "vm-cpu-model", 0))["fields"]
        return {it["value"]: it["detail"] for it in field["options"]}

    assert "Haswell" not in await models()
    await add_hosts("new", models="Nehalem Haswell")
    parsed = set()
    parse = Host.parse
    monkeypatch.setattr(Host, "parse", lambda body: parsed.add((it := parse(body)).name) or it)
    assert (await models())["Haswell"] == "only some hosts"
    assert parsed == {"home", "new"}, "the VM's own host, and the changed one"
    await one("host.delete", 2)
    assert "Haswell" not in await models()
    assert not (await describe(admin, "host-flush", 0))["notes"]
    await one("host.status", 1, 1)
    assert "cannot move" in (await describe(admin, "host-flush", 0))["notes"][0]


async def test_what_uses_a_network_is_known_without_reading_templates(admin, one, rows_read):
    async def used_by():
        return (await admin.view(view="network", id=0))["data"]["used_by"]

    async def add(numbers):
        for it in numbers:
            await one("template.allocate", f"NAME=t{it} NIC=[NETWORK_ID=0]")

    await one("vn.allocate", NETWORK, -1)
    await add(range(6))
    few = await rows_read(used_by)
    await add(range(6, 40))
    assert await rows_read(used_by) == few
    assert (await used_by()).startswith("40 templates (t0, ")

    many = " ".join(f"NIC=[NETWORK_ID={it}]" for it in range(1, 100))
    await one("template.update", 0, "NIC=[NETWORK=lan]", 0)
    await one("template.update", 1, "NIC=[NETWORK=lan, NETWORK_UID=1]", 0)
    await one("template.update", 2, many, 0)
    await one("template.update", 3, f"{many} NIC=[NETWORK_ID=0]", 0)
    await one("template.delete", 4)
    assert await used_by() == "37 templates (t0, t3, t5, t6, t7 and 32 more)"


@pytest.mark.usefixtures("small")
async def test_the_pages_of_a_months_cost_share_its_sorted_lines(admin, clock, monkeypatch):
    clock["ahead"] = 60
    monkeypatch.setattr(cost, "REFRESH_SECONDS", 10**9)
    keys = []
    monkeypatch.setattr(cost, "sort_key", lambda text: keys.append(text) or text)
    for offset in (0, 1):
        page = (await admin.view(view="cost", sort="name", offset=offset))["data"]
        assert (page["total"], len(page["rows"])) == (1, 1 - offset)
    assert len(keys) == 1
