"""Fencing and restart policies are set in forms, and views say which VMs would restart."""

import asyncio
import json
import re

import pytest
from lxml import etree

from oned.cli import programs
from oned.cli.command import exit_code
from oned.model.calls.slices import at_once
from oned.model.tables.row_changes import RowChange
from oned.resources.datastores import measurements
from oned.resources.hosts.model import MONITORED, Host
from oned.resources.reactions.fencing import forecasts, methods
from oned.resources.reactions.fencing.forecast import Group
from oned.resources.vms.scheduler import scheduling, surroundings
from oned.server.probes.survival import Survival
from oned.transactions.feed import Feed
from oned.transactions.survival_watch import SurvivalWatch
from tests.oned.api.conftest import ONEADMIN
from tests.oned.console.browser import describe, submit
from tests.oned.resources.support.life_cycle import SPACE

PASSWORD = 'a "b" $c'
DEVICE = {"FENCE_IP": "192.0.2.7", "FENCE_USERNAME": "root", "FENCE_PASSWORD": PASSWORD}
SHARED = 100


@pytest.fixture(autouse=True)
async def hosts(one, database):
    """Two hosts with two cores each, and a shared system datastore."""
    for name in ("first", "second"):
        host = Host.load(database, await one("host.allocate", name, "dummy", "dummy", -1))
        host.state = MONITORED
        host.share.update(TOTAL_CPU=200, MAX_CPU=200, TOTAL_MEM=2**30, MAX_MEM=2**30)
        sql = "UPDATE host_pool SET body = ? WHERE oid = ?"
        database.connection.execute(sql, (host.body(), host.oid))
    await one("datastore.allocate", "NAME=nfs TYPE=SYSTEM_DS TM_MAD=shared", -1)


async def deploy(one, name, datastore=SHARED, host=0):
    vm = await one("vm.allocate", f"NAME={name} CPU=1 MEMORY=64", True)
    await one("vm.deploy", vm, host, False, datastore)
    return vm


async def accepted(*arguments, **values):
    assert "error" not in (answer := await submit(*arguments, **values)), answer


async def device(one):
    template = (await one("host.info", 0, True)).TEMPLATE
    return {name: value for name, value in template.items() if "FENCE" in name and value}


async def causes(admin, **query):
    rows = (await admin.view(view="availability", **query))["data"]["rows"]
    return {row["name"]: " ".join(reason["cause"] for reason in row["reasons"]) for row in rows}


async def test_a_fence_device_is_set_edited_and_removed(admin, one):
    assert (await submit(admin, "host-fencing", 0))["field"] == "FENCE_IP"
    await accepted(admin, "host-fencing", 0, **DEVICE, FENCE_OPTIONS="lanplus=1\n\nssl-secure = 0")
    stored = DEVICE | {"FENCE_AGENT": "fence_ipmilan"}
    assert await device(one) == stored | {"FENCE_OPTIONS": {"LANPLUS": "1", "SSL_SECURE": "0"}}

    sent = json.dumps(
        [await describe(admin, "host-fencing", 0), await admin.view(view="host", id=0)]
    )
    assert "$c" not in sent
    assert (await one("host.info", 0)).TEMPLATE["FENCE_PASSWORD"] not in sent

    emptied = dict.fromkeys(("FENCE_IP", "FENCE_PASSWORD", "FENCE_OPTIONS"), "")
    await accepted(admin, "host-fencing", 0, **emptied, FENCE_USERNAME="other")
    assert await device(one) == stored | {"FENCE_USERNAME": "other"}
    for options in ("lanplus", "a=1\na=2", "action=on"):
        answer = await submit(admin, "host-fencing", 0, FENCE_OPTIONS=options)
        assert answer["field"] == "FENCE_OPTIONS"

    await accepted(admin, "host-fencing-remove", 0)
    assert await device(one) == {}
    assert (await submit(admin, "host-fencing", 0))["field"] == "FENCE_IP"


async def test_a_check_says_what_it_skipped(admin):
    assert (await submit(admin, "host-check", 0))["notes"] == [
        "Nothing was checked, because its hypervisor is dummy."
    ]


async def test_the_outlooks_follow_each_step(admin, one):
    web, local = await deploy(one, "web"), await deploy(one, "local", datastore=0)
    assert await causes(admin) == {"web": "policy fencing", "local": "policy fencing storage"}
    await accepted(admin, "host-fencing", 0, **DEVICE)
    await accepted(admin, "cluster-ha-policy", 0, HA_POLICY="RESTART")
    assert await causes(admin) == {"web": "", "local": "storage"}
    form = await describe(admin, "vm-ha-policy", local, HA_POLICY="RESTART")
    assert form["notes"] == ["Its files are on host first, so it would still wait for that host."]
    for policy, expected in (("NONE", "policy"), ("", "")):
        await accepted(admin, "vm-ha-policy", web, HA_POLICY=policy)
        assert await causes(admin, search=f"#{web}") == {"web": expected}

    await deploy(one, "neighbour", host=1)
    last = await deploy(one, "last")
    assert await causes(admin, host=0, group="blocked") == {"local": "storage", "last": "placement"}
    (reason,) = (await admin.view(view="vm-availability", id=last))["data"]["reasons"]
    assert reason["text"] == "No other host can take it. Not enough CPU."
    counts = (await admin.view(view="availability-counts"))["data"]["counts"]
    assert counts == {"protected": 1, "blocked": 3, "unprotected": 0, "recreated": 0}


async def test_a_tenant_learns_the_outlook_of_their_own_vm_but_nothing_about_hosts(alice, one):
    own, foreign = await deploy(one, "own", datastore=0), await deploy(one, "foreign")
    await one("vm.chown", own, 2, 1)
    await one("cluster.update", 0, "HA_POLICY=RECREATE", 1)
    outlook = (await alice.view(view="vm-availability", id=own))["data"]
    assert outlook == {
        "policy": "Restart, or recreate if its disks are local",
        "group": "blocked",
        "reasons": [
            {
                "cause": "zone",
                "text": "The zone could not restart it at present. Ask an administrator.",
            }
        ],
        **dict.fromkeys(("is_inherited", "is_recreated", "is_local"), True),
    }
    form = await describe(alice, "vm-ha-policy", own)
    assert form["fields"][0]["options"][0]["detail"] == outlook["policy"]
    assert "without the data" in form["warning"]
    await accepted(alice, "vm-ha-policy", own, HA_POLICY="RESTART")
    for view in ("vm-availability", "availability", "availability-counts"):
        assert "error" in await alice.view(view=view, id=foreign)
    for form in ("host-fencing", "cluster-ha-policy"):
        assert not (await describe(alice, form, 0))["fields"]


async def test_without_tokens_only_changed_settings_renew_a_forecast(admin, one, monkeypatch):
    monkeypatch.setattr(forecasts, "_BURST", 0)
    await one("host.update", 0, "FENCE_AGENT=fence_ipmilan", 1)
    vm = await deploy(one, "web")
    assert await causes(admin) == {"web": "policy"}
    await one("vm.update", vm, "HA_POLICY=RESTART", 1)
    assert (await admin.view(view="availability"))["data"]["is_outdated"]
    assert (await admin.view(view="vm-availability", id=vm))["data"]["group"] == "protected"
    await accepted(admin, "host-fencing-remove", 0)
    assert await causes(admin) == {"web": "fencing"}


async def test_a_shared_vm_does_not_reveal_its_clusters_policy(alice, one):
    vm = await deploy(one, "shared", datastore=0)
    await one("vm.chmod", vm, 1, 1, 0, 0, 0, 0, 1, 1, 0)
    answers = []
    for policy in ("NONE", "RECREATE"):
        await one("cluster.update", 0, f"HA_POLICY={policy}", 1)
        outlook = (await alice.view(view="vm-availability", id=vm))["data"]
        answers.append((outlook, await describe(alice, "vm-ha-policy", vm)))
    assert answers[0] == answers[1]


async def test_a_vm_that_would_lose_its_data_is_not_protected(admin, one):
    await deploy(one, "local", datastore=0)
    await accepted(admin, "host-fencing", 0, **DEVICE)
    await one("cluster.update", 0, "HA_POLICY=RECREATE", 1)
    counts = (await admin.view(view="availability-counts"))["data"]["counts"]
    assert (counts["protected"], counts["recreated"]) == (0, 1)


@pytest.fixture
async def protected(one):
    for host in range(2):
        await one("host.update", host, "FENCE_AGENT=fence_ipmilan", 1)
    await one("cluster.update", 0, "HA_POLICY=RESTART", 1)


@pytest.fixture
def shown(admin, monkeypatch, capsys, tmp_path):
    """Run a command's ``show``, and return the facts about high availability."""

    async def shown(program, oid):
        await asyncio.to_thread(exit_code, programs.load(program), program, ["show", str(oid)])
        section = capsys.readouterr().out.partition("HIGH AVAILABILITY")[2].partition("\n\n")[0]
        return dict(re.findall(r"(\S.*?) *: (.*\S)", section))

    (tmp_path / "auth").write_text(ONEADMIN)
    monkeypatch.setenv("ONE_AUTH", str(tmp_path / "auth"))
    monkeypatch.setenv("ONE_XMLRPC", f"http://127.0.0.1:{admin.api.port}/RPC2")
    return shown


@pytest.mark.usefixtures("protected")
async def test_the_commands_show_the_same_forecast(one, shown):
    web = await deploy(one, "web")
    assert (await shown("onecluster", 0))["CAN LOSE ANY HOST"] == "YES"
    assert await shown("onevm", web) == {
        "RESTART POLICY": "RESTART",
        "AFTER A FAILURE": "would restart",
    }
    local = await deploy(one, "local", datastore=0)
    cluster = await shown("onecluster", 0)
    assert cluster["CAN LOSE ANY HOST"] == "NO"
    assert cluster["RUNNING VMS"] == "1 would restart, 1 cannot restart"
    assert cluster["CANNOT RESTART"].startswith("1 of first.")
    assert (await shown("onevm", local))["BECAUSE"] == "Its files are on host first"


@pytest.mark.usefixtures("protected")
async def test_onecluster_show_examines_a_limited_number_of_vms(admin, one, shown, monkeypatch):
    monkeypatch.setattr(methods, "RENEWED_VMS_MAX", 1)
    for host in range(2):
        await deploy(one, "web", host=host)
    first = await shown("onecluster", 0)
    assert first["CAN LOSE ANY HOST"] == "UNKNOWN"
    assert first["RUNNING VMS"].startswith("1 would restart")
    assert first["NOT EXAMINED YET"].startswith("1 of its VMs.")
    second = await shown("onecluster", 0)
    assert (second["CAN LOSE ANY HOST"], second["RUNNING VMS"]) == ("YES", "2 would restart")
    assert "NOT EXAMINED YET" not in second

    await one("cluster.update", 0, "HA_POLICY=NONE", 1)
    report = etree.fromstring(admin.api.changes.read(methods._availability, 0))
    assert report.xpath("HOST/UNPROTECTED/text()") == ["1", "1"], "the method's default is all"


async def test_a_blocked_vm_is_a_problem_and_an_unchanged_zone_costs_nothing(admin, one, database):
    async def findings(*changed):
        feed.applied([RowChange("vm_pool", oid, None, {}) for oid in changed])
        await watch.refresh()
        return [finding.detail for finding in probe.judge({})]

    watch = SurvivalWatch(admin.api.changes, feed := Feed(lambda _tables: None))
    probe = Survival(watch, lambda: True)
    web, local = await deploy(one, "web"), await deploy(one, "local", datastore=0)
    assert (await findings(), watch.forecasts) == ([], [])

    await one("vm.update", local, "HA_POLICY=RESTART", 1)
    because = "its host cannot be fenced, and it is not on shared storage"
    assert await findings(local) == [f"VM 1 would not restart if its host failed: {because}"]
    await one("cluster.update", 0, "HA_POLICY=RESTART", 1)
    assert (await findings())[0].endswith("cannot be fenced. Also affected: 1")
    await one("host.update", 0, "FENCE_AGENT=fence_ipmilan", 1)
    await one("vm.update", local, "HA_POLICY=NONE", 1)
    assert await findings(local, web) == []
    assert [probe.count(it) for it in (Group.PROTECTED, Group.BLOCKED)] == [1, 0]

    statements = []
    database.connection.set_trace_callback(statements.append)
    assert (await findings(), statements) == ([], [])


@pytest.mark.parametrize(
    ("typed", "survival", "store"),
    [
        ({}, "It restarts on another host", SHARED),
        ({"STORAGE": "0"}, "It stays down. Its storage is local to its host.", 0),
        ({"STORAGE": "0", "HA_POLICY": "RECREATE"}, "It starts again from its images", 0),
        ({"STORAGE": "100", "HA_POLICY": "NONE"}, "It stays down. Its policy is to wait", SHARED),
    ],
)
@pytest.mark.usefixtures("protected")
async def test_create_vm_offers_the_storage_and_says_what_a_failure_would_do(
    admin, one, typed, survival, store
):
    changes = admin.api.changes
    await changes.decide(measurements.record, SHARED, {"outcome": "done", "space": SPACE})
    template = await one("template.allocate", "NAME=web CPU=1 MEMORY=64")
    typed = typed | {"NIC0": "none"}
    (result,) = (await describe(admin, "vm-create", template, **typed))["results"]
    assert result["survival"].startswith(survival)
    await accepted(admin, "vm-create", template, **typed)
    offers = at_once(changes.read(surroundings.current)).offers.copy()
    assert changes.read(scheduling.plan, 0, offers).datastore == store


async def test_every_choice_of_a_new_vms_restart_policy_has_its_effect(admin, one):
    template = await one("template.allocate", "NAME=web CPU=1 MEMORY=64 HA_POLICY=RESTART")
    fields = (await describe(admin, "vm-create", template))["fields"]
    (field,) = (it for it in fields if it["name"] == "HA_POLICY")
    assert field["is_required"], "the page would add the choice None, which changes nothing"
    await accepted(admin, "vm-create", template, HA_POLICY="NONE")
    assert (await one("vm.info", 0)).USER_TEMPLATE["HA_POLICY"] == "NONE"


async def test_move_storage_preselects_no_datastore_that_would_end_restarts(admin, one):
    async def offer(vm, **values):
        form = await describe(admin, "vm-move-storage", vm, **values)
        return form["fields"][0]["value"], "cannot restart" in form["warning"]

    local, shared = await deploy(one, "local", 0), await deploy(one, "shared")
    assert await offer(local) == (str(SHARED), False)
    assert await offer(shared) == ("", False)
    assert (await offer(shared, DATASTORE_ID="0"))[1]
    assert (await submit(admin, "vm-move-storage", shared))["field"] == "DATASTORE_ID"
