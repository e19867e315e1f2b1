"""Real servers mirror a site, and pyone and the commands use its apps. The datastore is a dummy."""

import base64
import json
import os
import subprocess
import sys
import time
from pathlib import Path

import pyone
import pytest

from lab import marketsite
from lab.cloudlab.cloud import settle
from lab.marketsite import appliance

pytestmark = [pytest.mark.integration, pytest.mark.timeout(400)]

ALL = (-2, -1, -1)
WEB = "MARKET_MAD=http BASE_URL=http://127.0.0.1 PUBLIC_DIR=/srv"


@pytest.fixture
def site():
    with marketsite.running() as started:
        yield started


@pytest.fixture
def typed(zone, follower, tmp_path):
    def run(line, stdin="", session=zone.session, status=0):
        program, *words = line.split()
        (tmp_path / "auth").write_text(session)
        names = {"ONE_XMLRPC": follower["endpoint"], "ONE_AUTH": str(tmp_path / "auth")}
        done = subprocess.run(
            [Path(sys.executable).with_name(program), *words],
            env=os.environ | names,
            input=stdin,
            capture_output=True,
            text=True,
            check=False,
        )
        assert bool(done.returncode) == bool(status), done.stderr
        return done.stdout + done.stderr

    return run


def apps(one, market):
    pool = one.marketapppool.info(*ALL).MARKETPLACEAPP
    return {app.NAME: app for app in pool if market == app.MARKETPLACE_ID}


def encoded(text):
    return base64.b64encode(text.encode()).decode()


def test_a_site_is_contacted_only_while_it_is_enabled(one, site, typed):
    assert [(it.ID, it.STATE) for it in one.marketpool.info().MARKETPLACE] == [(0, 1)]
    site.add(appliance("alpine"))
    one.market.update(0, f"ENDPOINT={site.url}", 1)
    with marketsite.running() as other:  # Once this one is asked, the leader has seen the update.
        witness = one.market.allocate(f"NAME=witness MARKET_MAD=one ENDPOINT={other.url}")
        settle(lambda: not other.requests)
        one.market.delete(witness)
    assert not site.requests

    typed("onemarket enable 0")
    settle(lambda: not apps(one, 0))
    assert site.requests == ["/appliance"]
    row = typed("onemarketapp list --csv -l NAME,VERSION,ARCH,STAT,TYPE,MARKET").split("\n")[1]
    assert row == "alpine,1.0,x86_64,rdy,img,OpenNebula Public"
    assert 'DEV_PREFIX="vd"' in typed("onemarketapp show alpine").partition("IMPORT TEMPLATE")[2]
    assert "0,OpenNebula Public,0M,-,1,one,0,on" in typed("onemarket list --csv")
    typed("onemarket disable 0")
    assert not apps(one, 0)
    assert "DISABLED" in typed("onemarket show 0")


def test_the_apps_follow_the_site_and_survive_its_errors(one, site):
    def next_round():
        """A new setting makes the leader ask at once."""
        one.market.update(market, f"TOTAL_MB={len(site.requests)}", 1)

    site.appliances = [appliance("kept"), appliance("bad/name")]
    market = one.market.allocate(f"NAME=changing MARKET_MAD=one ENDPOINT={site.url}")
    settle(lambda: "WARNING" not in one.market.info(market).TEMPLATE)
    assert "1 left out: appliance 2" in one.market.info(market).TEMPLATE["WARNING"]
    first = apps(one, market)["kept"].ID
    site.answers["/appliance"] = b"<html>"
    next_round()
    settle(lambda: "no JSON" not in one.market.info(market).TEMPLATE.get("ERROR", ""))
    assert list(apps(one, market)) == ["kept"]
    site.answers, site.appliances = {}, [appliance("kept", version="2")]
    next_round()
    settle(lambda: "ERROR" in one.market.info(market).TEMPLATE)
    assert [(it.ID, it.VERSION) for it in apps(one, market).values()] == [(first, "2")]
    one.market.delete(market)
    assert not apps(one, market)


def test_a_template_app_is_exported_with_its_disks_and_files(one, site, typed):
    vm = {"CPU": "1", "MEMORY": "64", "CONTEXT": {"NETWORK": "YES"}}
    kernel = appliance("kernel")
    kernel["files"][0]["type"] = "KERNEL"
    stack = appliance("stack", type="VMTEMPLATE", opennebula_template=json.dumps(vm))
    site.appliances = [appliance("os"), kernel, stack | {"disks": ["os", "kernel"]}]
    site.appliances.append(appliance("broken", type="VMTEMPLATE", disks=["os", "absent"]))
    market = one.market.allocate(f"NAME=stacks MARKET_MAD=one ENDPOINT={site.url}")
    one.datastore.update(2, "DS_MAD=dummy", 1)
    settle(lambda: len(apps(one, market)) < 4)
    _, _, disk, _, file, _, _, template = typed("onemarketapp export stack s -d 1").split()
    made = one.template.info(int(template)).TEMPLATE
    assert (made["DISK"]["IMAGE_ID"], made["OS"]["KERNEL_DS"]) == (disk, f"$FILE[IMAGE_ID={file}]")
    assert one.image.info(int(file)).DATASTORE_ID == 2
    assert "VMTEMPLATE" not in typed("onemarketapp export os only -d 1 --no")
    copy = typed(f"onemarketapp export os over -d 1 --template {template} --vmname copy").split()
    assert one.template.info(int(copy[-1])).TEMPLATE["DISK"]["IMAGE_ID"] == copy[2]

    before = len(one.imagepool.info(*ALL).IMAGE)
    assert "`absent` of oneadmin not found" in typed("onemarketapp export broken b -d 1", status=1)
    assert "already taken" in typed("onemarketapp export os new -d 1 --vmname s", status=1)
    settle(lambda: len(one.imagepool.info(*ALL).IMAGE) != before)
    one.market.delete(market)


def test_pyone_publishes_and_exports(one):
    market = one.market.allocate(f"NAME=py {WEB}")
    image = one.image.allocate("NAME=py TYPE=DATABLOCK SIZE=3", 1)
    settle(lambda: one.image.info(image).STATE != 1)
    templates = {"APPTEMPLATE64": encoded("TYPE=DATABLOCK\n"), "VMTEMPLATE64": encoded("CPU=1\n")}
    app = one.marketapp.allocate({"NAME": "py", "ORIGIN_ID": image, **templates}, market)
    settle(lambda: one.marketapp.info(app).STATE != pyone.MARKETPLACEAPP_STATES.READY)
    assert [app] == one.market.info(market).MARKETPLACEAPPS.ID
    made = one.marketapp.export(app, 1, "exported")
    assert one.image.info(made["image"]).SIZE == 3
    assert one.template.info(made["vmtemplate"]).TEMPLATE["DISK"]["IMAGE_ID"] == str(made["image"])
    one.marketapp.delete(app)
    one.market.delete(market)
    with pytest.raises(pyone.OneNoExistsException):
        one.marketapp.info(app)


def test_a_vm_is_published_without_what_belongs_to_this_zone(one, typed):
    market = int(typed("onemarket create", f"NAME=vms {WEB}").split()[1])
    image = one.image.allocate("NAME=root SIZE=3", 1)
    one.vn.allocate("NAME=net VN_MAD=bridge AR=[TYPE=ETHER, SIZE=4]", -1)
    devices = "DISK=[TYPE=swap, SIZE=1] DISK=[IMAGE=root, TARGET=vdc] NIC=[NETWORK=net]"
    text = f"NAME=base CPU=1 MEMORY=64 CONTEXT=[PASSWORD=secret, A=b] {devices}"
    vm = one.template.instantiate(one.template.allocate(text), "web")
    settle(lambda: one.vm.info(vm).LCM_STATE != pyone.LCM_STATE.RUNNING)
    one.vm.action("poweroff", vm)
    settle(lambda: one.vm.info(vm).STATE != pyone.VM_STATE.POWEROFF)
    assert "Left out CONTEXT/PASSWORD" in typed("onemarketapp vm import web --yes --vmname whole")
    typed("onemarketapp create -m vms --name single --image root --description one")
    settle(lambda: [app for app in apps(one, market).values() if app.STATE != 1])
    assert str(image) == apps(one, market)["single"].ORIGIN_ID
    printed = typed("onemarketapp export whole again -d 1").split()
    made = one.template.info(int(printed[-1])).TEMPLATE
    assert [disk.get("IMAGE_ID") for disk in made["DISK"]] == [None, printed[2]]
    assert (made["DISK"][1]["TARGET"], made["NIC"]["NETWORK_MODE"]) == ("vdc", "auto")
    assert "NETWORK_ID" not in made["NIC"]
    assert dict(made["CONTEXT"]) == {"A": "b", "TARGET": "hda"}


def test_a_tenant_exports_an_administrators_app_with_its_guards(one, typed):
    market = one.market.allocate(f"NAME=tenants {WEB}")
    one.user.allocate("erin", "a-secret", "core", [])
    network = one.vn.allocate("NAME=slow VN_MAD=bridge AR=[TYPE=ETHER, SIZE=4]", -1)
    private = one.secgroup.allocate("NAME=private")
    nics = f'NIC=[NETWORK_ID={network}, SECURITY_GROUPS="0,{private}", FILTER_IP_SPOOFING=YES]'
    nics += f" NIC=[NETWORK_ID={network}, INBOUND_AVG_BW=9] NIC=[NETWORK_ID={network}]"
    nics += f" NIC_ALIAS=[NETWORK_ID={network}, PARENT=NIC2, MAC=02:00:00:00:00:09]"
    nics += f" OS=[ARCH=x86_64, UUID={'7' * 32}]"
    disk = f"DISK=[IMAGE_ID={one.image.allocate('NAME=limited SIZE=3', 1)}, TOTAL_IOPS_SEC=50]"
    one.template.allocate(f"NAME=priced CPU=1 MEMORY=64 CPU_COST=5 {disk} {nics}")
    settle(lambda: [it for it in one.imagepool.info(*ALL).IMAGE if it.STATE == 4])
    typed(f"onemarketapp vm-template import priced --market {market} --vmname priced")
    settle(lambda: [app for app in apps(one, market).values() if app.STATE != 1])
    printed = typed("onemarketapp export priced mine -d 1", session="erin:a-secret")
    assert f"Left out security group {private}" in printed
    made = next(it for it in one.templatepool.info(*ALL).VMTEMPLATE if it.NAME == "mine").TEMPLATE
    assert (made["CPU_COST"], made["DISK"]["TOTAL_IOPS_SEC"]) == ("5", "50")
    assert [dict(nic) for nic in made["NIC"]] == [
        {"FILTER_IP_SPOOFING": "YES", "NETWORK_MODE": "auto", "SECURITY_GROUPS": "0"},
        {"INBOUND_AVG_BW": "9", "NETWORK_ID": str(network)},
        {"NETWORK_ID": str(network)},
    ]
    assert dict(made["NIC_ALIAS"]) == {"NETWORK_ID": str(network), "PARENT": "NIC2"}
    assert dict(made["OS"]) == {"ARCH": "x86_64"}


def test_a_list_is_taken_once_although_the_leader_dies(zone, one, site):
    """The last test: the zone keeps two servers."""
    leader = zone.leader()
    site.appliances = [appliance(f"many-{number}") for number in range(600)]
    market = one.market.allocate(f"NAME=many MARKET_MAD=one ENDPOINT={site.url}")
    while not one.market.info(market).MARKETPLACEAPPS.ID:
        time.sleep(0.001)
    zone.kill(leader)
    zone.leader()
    settle(lambda: len(site.requests) < 2)
    settle(lambda: len(one.market.info(market).MARKETPLACEAPPS.ID) < 600)
    assert (
        sorted(it.ID for it in apps(one, market).values())
        == one.market.info(market).MARKETPLACEAPPS.ID
    )
    assert len(apps(one, market)) == 600
