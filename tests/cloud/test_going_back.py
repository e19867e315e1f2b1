"""Until a zone is activated, it leaves no trace on anything that OpenNebula has."""

import time

import pytest

from lab.hostlab import guests
from oned.model.vm_states import State
from tests.cloud.moving import Administrator, watched
from tests.cloud.old_cloud import PROBE, OldCloud, sh

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

STATE = r"""
find /var/lib/one /etc/one /shared/ \( -type d -o -path '*/disk.0.snap/*' \) -print \
    -o -name authorized_keys -o -printf '%p %l %s %T@\n' 2>/dev/null | sort
iptables -S; ipset list -name; nft list tables; ip -brief link
for name in $(virsh list --name); do virsh dumpxml $name; done
"""


def test_an_inactive_zone_changes_nothing(lab, tmp_path):
    old = OldCloud(lab)
    image = old.image("linux", guests.linux())
    web = old.boot("web", 0, [image])
    pending = old.db.vm("pending", images=[image], state="PENDING")
    due = {"PARENT_ID": web.oid, "TYPE": "VM", "ACTION": "poweroff-hard", "ARGS": "", "TIME": 1}
    due |= {"REPEAT": -1, "DAYS": "", "END_TYPE": -1, "END_VALUE": -1, "DONE": -1}
    web.body["SCHED_ACTIONS"].add(old.db.add("SCHED_ACTION", "", **due, MESSAGE="", WARNING=0))
    hook = {"CALL": "one.user.allocate", "COMMAND": "/usr/bin/touch", "ARGUMENTS": tmp_path / "ran"}
    old.db.add("HOOK", "touch", TYPE="api", TEMPLATE=hook)
    guests.wait_for_page(web.ip, 300)
    administrator = Administrator(old, tmp_path)
    old.write_database()
    before = [host.run("bash", "-c", STATE, user="root") for host in lab.hosts]

    with watched(web.ip):
        with administrator.inactive_zone() as (_, cloud):
            type_ = administrator.type
            assert "Not activated" in type_("onezone show 0")
            assert "is not activated" in type_("onevm poweroff web", fails=True)
            type_("oneuser create new a-secret")

            refusal = type_("onezone activate 0", fails=True)
            assert "--front-end HOST" in refusal
            assert "Datastore 1 has no storage host" in refusal
            assert "can be activated" in administrator.step("5. Check")

            old.front_end.run("systemctl", "enable", user="root")
            sh(old.hosts[1], PROBE)
            refusal = type_("onezone activate 0 --front-end old", fails=True)
            assert f"OpenNebula's oned runs on {old.front_end.address}" in refusal
            assert f"probe runs on {old.hosts[1].address}" in refusal
            old.front_end.run("systemctl", "disable", user="root")

            time.sleep(3)  # for loops that should not run
            cloud.wait_for_vm(web.oid, State.RUNNING, 0)
            cloud.wait_for_vm(pending, State.PENDING, 0)
            assert not (tmp_path / "ran").exists()
        administrator.step("Go back")

    assert [host.run("bash", "-c", STATE, user="root") for host in lab.hosts] == before
    assert len(lab.runs()) == 1
    source = old.front_end.path("/var/lib/one/one.db")
    assert (tmp_path / "one.db").read_bytes() == source.read_bytes()
