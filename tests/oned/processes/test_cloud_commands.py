"""Commands of hosts, storage, networks and VMs, and pyone, on a real zone with dummy drivers."""

import json
import os
import re
import signal
import socket

import pyone
import pytest

from tests.oned.processes.simulated_cloud import (
    DATASTORE,
    NETWORK,
    Shell,
    until,
    zone,
)

__all__ = ["zone"]  # a fixture

pytestmark = [pytest.mark.integration, pytest.mark.timeout(180)]


@pytest.fixture
def sh(zone, capsys, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("ONE_AUTH", str(zone.directory / "one_auth"))
    monkeypatch.setenv("ONE_XMLRPC", zone.leader()["endpoint"])
    monkeypatch.setattr("oned.cli.toolkit.sections._METHOD_SECONDS", 30)  # for a busy machine
    return Shell(capsys, monkeypatch)


def titles(shown):
    lines = (line.rstrip() for line in shown.splitlines() if len(line) == 80)
    return [re.sub(r"\d+", "n", line) for line in lines if re.fullmatch(r"\w+( \w+)*", line)]


def fact(shown, name):
    """The last line with that label."""
    return re.findall(rf"^{name} *: (.*?) *$", shown, re.MULTILINE)[-1]


@pytest.mark.parametrize(
    ("program", "header"),
    [
        ("onevm", "  ID USER     GROUP    NAME            STAT  CPU     MEM HOST             TIME"),
        (
            "oneimage",
            "  ID USER     GROUP    NAME            DATASTORE     SIZE TYPE PER STAT RVMS",
        ),
        (
            "onevnet",
            "  ID USER     GROUP    NAME            CLUSTERS   BRIDGE   STATE  LEASES OUTD ERRO",
        ),
        ("onetemplate", "  ID USER     GROUP    NAME                    REGTIME"),
        ("onedatastore", "  ID NAME         SIZE AVA CLUSTERS IMAGES TYPE DS      TM      STAT"),
    ],
)
def test_lists_have_opennebulas_columns(sh, program, header):
    assert sh(f"{program} list").splitlines()[0] == header


@pytest.mark.parametrize(
    ("program", "options", "template"),
    [
        ("onevm", "--hold", "NAME={}\nCPU=1\nMEMORY=64"),
        ("oneimage", "-d store", "NAME={}\nTYPE=DATABLOCK\nSIZE=1"),
        ("onevnet", "", NETWORK),
        ("onetemplate", "", "NAME={}"),
        ("onedatastore", "", DATASTORE),
    ],
    ids=["vm", "image", "vnet", "template", "datastore"],
)
def test_commands_that_all_owned_objects_have(sh, program, options, template):
    assert re.fullmatch(r"ID: \d+\n", sh(f"{program} create {options}", template.format("new")))
    assert sh(f"{program} rename new hers") == ""
    sh(f"{program} update hers --append", "COLOUR=red")
    sh(f"{program} chown hers ann")
    assert sh.cells(program, "hers", "USER,GROUP") == "ann,oneadmin"
    sh(f"{program} chgrp hers users")
    assert sh.cells(program, "hers", "USER,GROUP -n") == "2,1"
    assert sh(f"{program} chmod hers 741 -v").endswith(": Permissions changed\n")
    shown = sh(f"{program} show hers")
    assert [fact(shown, who) for who in ("OWNER", "GROUP", "OTHER")] == ["uma", "u--", "--a"]
    assert 'COLOUR="red"' in shown
    if program != "onedatastore":
        assert sh(f"{program} list ann -l NAME --no-header") == "hers\n"
        assert "hers" not in sh(f"{program} list m")
        sh(f"{program} lock hers --manage")
        assert fact(sh(f"{program} show hers"), "LOCK") == "Manage"
        assert "is locked" in sh.refused(f"{program} rename hers other")
        sh(f"{program} unlock hers")
    sh(f"{program} {'terminate' if program == 'onevm' else 'delete'} hers")
    until(lambda: sh.cells(program, "hers", "ID"), "")


def test_host_is_checked_when_it_is_created(sh):
    assert re.fullmatch(r"ID: \d+\n", sh("onehost create good -i dummy -v dummy"))
    assert sh.cells("onehost", "good", "STAT,ALLOCATED_CPU") == "on,0 / 800 (0%)"
    assert sh("onehost forceupdate good -v").endswith(": updating\n")
    sh.wait("onehost", "good", "on")
    sh("onehost disable good")
    sh("onehost forceupdate good")
    assert sh.cells("onehost", "good", "STAT") == "dsbl"
    assert sh.run("onehost sync --force")[:2] == (0, "")
    sh("onehost delete good")


def test_unreachable_host_is_explained_and_its_order_is_shown(sh, zone):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        (zone.directory / "ssh/config").write_text(f"Port {closed.getsockname()[1]}\n")
        code, out, error = sh.run("onehost create 127.0.0.1 -i qemu -v qemu")
        host = int(out.removeprefix("ID: "))
        assert code == 0
        assert re.fullmatch(rf"Error: .*ssh.*\n.*onehost forceupdate {host}\n", error)
        sh("onevm create --name stuck --cpu 1 --memory 64 --hold")
        sh("onevm deploy stuck 127.0.0.1")
        until(lambda: fact(sh("onevm show stuck"), "NEXT"), f"onehost show {host}")
        shown = sh("onevm show stuck")
    assert (fact(shown, "ACTION"), fact(shown, "SENT TO")) == ("prepare", "127.0.0.1")
    assert "ssh" in fact(shown, "LAST OUTPUT")
    sh("onevm recover stuck --delete-db")
    sh(f"onehost delete {host}")


def test_datastores_and_networks_join_clusters(sh):
    cluster = sh("onecluster create far").split()[1]
    sh("onedatastore create -c far", "NAME=disks\nTYPE=SYSTEM_DS\nTM_MAD=ssh")
    sh("onedatastore disable disks")
    assert sh.cells("onedatastore", "disks", "SIZE,CLUSTERS,TYPE,STAT") == f"-,{cluster},sys,off"
    sh("onedatastore enable disks")
    assert fact(sh("onedatastore show disks"), "STATE") == "READY"
    until(lambda: sh.cells("onedatastore", "store", "SIZE,AVAIL"), "1024G,100%")
    for verb, counts in (("add", "1,2"), ("del", "0,1")):
        sh(f"onecluster {verb}datastore far store")
        sh(f"onecluster {verb}vnet far lan")
        assert sh.cells("onecluster", "far", "VNETS,DATASTORES") == counts


def test_images(sh):
    sh("oneimage create -d store --name data --type datablock --size 2g --persistent")
    sh.wait("oneimage", "data", "rdy")
    assert sh.cells("oneimage", "data", "DATASTORE,SIZE,TYPE,PERSISTENT") == "store,2G,DB,Yes"
    assert sh.cells("oneimage", "data", "SIZE -k") == "2048"
    for command, cells in (
        ("nonpersistent data", "DB,No,rdy"),
        ("chtype data OS", "OS,No,rdy"),
        ("disable data", "OS,No,disa"),
        ("enable data", "OS,No,rdy"),
        ("persistent data", "OS,Yes,rdy"),
    ):
        sh(f"oneimage {command}")
        assert sh.cells("oneimage", "data", "TYPE,PERSISTENT,STAT") == cells
    copy = sh("oneimage clone data copy").removeprefix("ID: ").strip()
    sh.wait("oneimage", "copy", "rdy")
    assert copy in sh("oneimage orphans").split()
    sh("onetemplate create --name with-copy --disk copy")
    assert copy not in sh("oneimage orphans").split()
    assert 'SIZE="2048"' in sh("onetemplate show with-copy --extended")
    sh("onetemplate clone with-copy deep -R")
    sh.wait("oneimage", "deep-disk-0", "rdy")
    sh("onetemplate delete deep -R")
    sh.wait("oneimage", "deep-disk-0", "")
    sh("onetemplate delete with-copy")
    sh("oneimage delete copy")
    sh.wait("oneimage", "copy", "")


def test_address_ranges_and_leases(sh, monkeypatch):
    sh("onevnet create", NETWORK.format("dmz"))
    sh("onevnet addar dmz -i 10.1.0.1 -s 4 --gateway 10.1.0.254")
    sh("onevnet hold dmz 10.1.0.2")
    sh("onevnet updatear dmz 1 --append", "AR=[SIZE=8]")
    monkeypatch.setenv("EDITOR", "sed -i s/254/253/")
    sh("onevnet updatear dmz 1")
    shown = sh("onevnet show dmz --show-ar")
    rows = [line.split() for line in shown.splitlines()]
    assert ["IP", "10.1.0.1", "10.1.0.8"] in rows
    assert ["1", "V:-1", "02:00:0a:01:00:02", "10.1.0.2", "-", "-"] in rows
    assert 'GATEWAY="10.1.0.253"' in shown
    assert "leases" in sh.refused("onevnet rmar dmz 1")
    sh("onevnet release dmz 02:00:0a:01:00:02 -a 1")
    sh("onevnet rmar dmz 1")
    assert "'recover retry'" in sh.refused("onevnet recover dmz --retry")
    assert sh.refused("onevnet updatear dmz 1").startswith("There is no address range 1.")


def test_instances_get_names_inputs_and_more_context(sh):
    inputs = 'USER_INPUTS=[ROLE="M|text|Role", PORT="M|number|Port| |80"]'
    sh("onetemplate create --name base", f'CPU=1\nMEMORY=64\nCONTEXT=[IS="$ROLE $PORT"]\n{inputs}')
    assert sh("onetemplate clone base app").startswith("ID: ")
    assert "--user-inputs ROLE=" in sh.refused("onetemplate instantiate app")
    out = sh(
        "onetemplate instantiate app -m 2 --name app-%i --prefix 09 --hold --memory 2g"
        " --net_context --user-inputs ROLE=a,b"
    )
    assert re.fullmatch(r"(VM ID: \d+\n){2}", out)
    assert sh.cells("onevm", "app-10", "STAT,MEM") == "hold,2G"
    context = json.loads(sh("onevm show app-09 -j"))["VM"]["TEMPLATE"]["CONTEXT"]
    assert (context["IS"], context["NETWORK"]) == ("a,b 80", "YES")
    sh("onevm terminate app-09,app-10")


def test_vms_that_fit_nowhere_wait(sh):
    first, last = sh("onevm create --name big --cpu 99 --memory 64 -m 2").split()[1::2]
    assert sh.refused("onevm hold big") == "There are multiple VMs with name big.\n"
    sh(f"onevm hold {first}..{last}")
    sh(f"onevm release {first}")
    assert sh.cells("onevm", "big", "STAT").split() == ["hold", "pend"]
    assert "Not enough CPU" in sh.refused(f"onevm deploy {last} node --enforce")
    sh(f"onevm recover {first},{last} --delete")
    assert sh.cells("onevm", "big", "STAT") == ""


def test_life_of_a_vm(sh):
    vm = sh("onevm create --name web --cpu 1 --memory 64 --disk os --nic lan --ssh").split()[1]
    sh.wait("onevm", "web", "runn")
    assert re.fullmatch(r"node,default,10\.0\.0\.\d+", sh.cells("onevm", "web", "HOST,CLUSTER,IP"))
    for holder in ("onehost show node", "oneimage show os"):
        assert re.search(r" web +runn ", sh(holder))
    assert f" V:{vm} " in sh("onevnet show lan")
    for hard in ("", "--hard"):
        for command, state in (
            (f"poweroff {hard}", "poff"),
            ("resume", "runn"),
            (f"reboot {hard}", "runn"),
        ):
            assert sh(f"onevm {command} web") == ""
            sh.wait("onevm", "web", state)
        until(lambda: "OPEN ORDER" in sh("onevm show web"), wanted=False)
    assert sh("onevm terminate --hard web -v") == f"VM {vm}: terminating\n"
    sh.wait("onevm", "web", "")
    shown = sh(f"onevm show {vm}")
    assert titles(shown) == [
        *("VIRTUAL MACHINE n INFORMATION", "VIRTUAL MACHINE MONITORING", "PERMISSIONS"),
        *("VM DISKS", "VM NICS", "SECURITY", "VIRTUAL MACHINE HISTORY", "VIRTUAL MACHINE TEMPLATE"),
    ]
    assert re.findall(r" node +(\S+)", shown) == ["poweroff", "poweroff-h", "terminate-"]
    assert "\nSTATE               : DONE\n" in shown
    assert "DISK=[" not in shown
    assert "DISK=[" in sh(f"onevm show {vm} --all")
    assert re.search(r"\[I\]: .*PROLOG.*RUNNING.*POWEROFF.*DONE", sh(f"onevm log {vm}"), re.DOTALL)


def test_pyone_takes_a_users_vm_through_its_life(zone):
    admin, ann = zone.client(zone.leader()), zone.client(zone.leader(), "ann:a-secret")
    admin.user.quota(2, "VM=[VMS=1]")
    template = ann.template.allocate(
        "NAME=own\nCPU=1\nMEMORY=64\nDISK=[IMAGE_ID=0]\nNIC=[NETWORK_ID=0]\nCONTEXT=[NETWORK=YES]"
    )
    vm = ann.template.instantiate(template, "own", True, {"TEMPLATE": {"MEMORY": "128"}})
    with pytest.raises(pyone.OneAuthorizationException, match="quota"):
        ann.template.instantiate(template, "second")
    with pytest.raises(pyone.OneAuthorizationException):
        ann.vm.deploy(vm, 0)

    def state():
        found = ann.vm.info(vm)
        return pyone.LCM_STATE(found.LCM_STATE) or pyone.VM_STATE(found.STATE)

    for action, wanted in (("release", "RUNNING"), ("poweroff", "POWEROFF"), ("resume", "RUNNING")):
        ann.vm.action(action, vm)
        until(lambda: state().name, wanted)
    [listed] = ann.vmpool.info(-2, -1, -1, -1).VM
    [lease] = ann.vn.info(0).AR_POOL.AR[0].LEASES.LEASE
    assert (listed.ID, listed.TEMPLATE["MEMORY"], lease.VM) == (vm, "128", vm)
    assert ann.vm.info(vm).TEMPLATE["CONTEXT"]["ETH0_IP"] == lease.IP
    assert ann.image.info(0).RUNNING_VMS == admin.host.info(0).HOST_SHARE.RUNNING_VMS == 1
    ann.vm.action("terminate", vm)
    until(lambda: state().name, "DONE")
    assert [each.HOSTNAME for each in ann.vm.info(vm).HISTORY_RECORDS.HISTORY] == ["node"] * 2
    assert ann.image.info(0).RUNNING_VMS == ann.vn.info(0).USED_LEASES == 0
    ann.vm.action("terminate", ann.template.instantiate(template, "second", True))


def test_show_and_log_work_without_a_leader(sh, zone, monkeypatch):
    monkeypatch.setattr("oned.cli.toolkit.sections._METHOD_SECONDS", 1)
    sh("onevm create --name last --cpu 1 --memory 64")
    sh.wait("onevm", "last", "runn")
    log, leader = sh("onevm log last"), zone.leader()
    left, other = (each for each in zone.listed() if each["name"] != leader["name"])
    there = f"--endpoint {left['endpoint']}"
    until(lambda: sh.run(f"onevm log last {there}")[1], log)
    try:
        for server in (leader, other):
            os.kill(server["pid"], signal.SIGSTOP)
        code, shown, error = sh.run(f"onevm show last {there}")
        assert (code, fact(shown, "LCM_STATE")) == (0, "RUNNING")
        assert titles(shown)[-1] == "VIRTUAL MACHINE TEMPLATE"
        assert "onezone show 0" in error
        assert sh(f"onevm log last {there}") == log
    finally:
        for server in (leader, other):
            os.kill(server["pid"], signal.SIGCONT)


def test_snapshots_and_saving(sh, zone):
    one = zone.client(zone.leader())
    sh("oneimage create -d store --name kept --type datablock --size 8 --persistent")
    sh.wait("oneimage", "kept", "rdy")
    disks = "DISK=[IMAGE=os] DISK=[IMAGE=kept] DISK=[TYPE=swap,SIZE=4]"
    nics = "NIC=[NETWORK=lan] NIC_ALIAS=[NETWORK=lan,PARENT=NIC0]"
    sh("onetemplate create", f"NAME=original CPU=0.1 MEMORY=64 {disks} {nics}")
    vm = int(sh("onetemplate instantiate original --name snapped").split()[-1])
    for line in (
        "disk-resize snapped 0 2g",
        "disk-snapshot-create snapped 1 first",
        "disk-snapshot-rename snapped 1 first clean",
        "snapshot-create snapped whole",
        "snapshot-revert snapped whole",
    ):
        sh.wait("onevm", "snapped", "runn")
        sh(f"onevm {line}")
    sh.wait("onevm", "snapped", "runn")
    assert {"VM DISK SNAPSHOTS", "SNAPSHOTS"} <= set(titles(sh("onevm show snapped")))
    assert re.search(r"=> +0 +1 +-1 .* 8M +clean", sh("onevm disk-snapshot-list snapped 1"))
    assert "snap-0" in sh("onevm snapshot-list snapped")
    assert one.vm.info(vm).SNAPSHOTS[0].SNAPSHOT[0].NAME == "clean"
    assert "none has that name" in sh.refused("onevm disk-snapshot-delete snapped 0 clean")
    assert "must be POWEROFF" in sh.refused("onevm save snapped golden")

    for line in ("poweroff snapped", "disk-saveas snapped 1 taken-disk-1 -s clean"):
        sh(f"onevm {line}")
        sh.wait("onevm", "snapped", "poff")
    assert "already taken" in sh.refused("onevm save snapped taken")
    assert not sh.cells("onetemplate", "taken", "ID")
    sh.wait("oneimage", "taken-disk-0", "")
    assert sh("onevm save snapped golden --persistent").startswith("Template ID: ")
    copy = one.vm.info(int(sh("onetemplate instantiate golden --hold").split()[-1]))
    assert [(it.get("IMAGE"), it["SIZE"], it["SAVE"]) for it in copy.TEMPLATE["DISK"]] == [
        ("golden-disk-0", "2048", "YES"),
        ("golden-disk-1", "8", "YES"),
        (None, "4", "NO"),
    ]
    assert copy.TEMPLATE["NIC_ALIAS"]["PARENT_ID"] == "0"

    sh(f"onevm terminate snapped,{copy.ID}")
    sh.wait("oneimage", "kept", "rdy")
    assert "IMAGE SNAPSHOTS" in titles(sh("oneimage show kept"))
    sh("oneimage snapshot-flatten kept clean")
    sh.wait("oneimage", "kept", "rdy")
    sh("oneimage nonpersistent kept")


def test_a_warning_reaches_the_caller_through_any_server(zone, sh):
    for server in zone.listed():
        name, at = f"warned-{server['name']}", f"--endpoint {server['endpoint']}"
        text = NETWORK.format(name) + "\nGATEWAI=10.0.0.1\nNOTE=[A=1, A=2]"
        code, _, error = sh.run(f"onevnet create {at}", text)
        assert code == 0
        assert "Warning: GATEWAI has no effect. Did you mean GATEWAY?\n" in error
        assert "Warning: NOTE has two different values for A" in error
        client = zone.client(server)
        oid = next(it.ID for it in client.vnpool.info(-2, -1, -1).VNET if name == it.NAME)
        assert client.vn.update(oid, "NOTE=x", 1) == oid
        assert "GATEWAI" in client.vn.info(oid).TEMPLATE["TEMPLATE_WARNING"]
        client.vn.delete(oid)
