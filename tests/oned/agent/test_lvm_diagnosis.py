"""The udev rule for LVM: the manual's and the check's are one, and it covers all our devices."""

import re
import subprocess
from fnmatch import fnmatchcase

import pytest

from lab.hostlab import full_hosts, lvm
from oned.agent.protocol.disk_types.lvm import mapped_name
from oned.agent.storage.lvm import diagnosis, linux_facts
from oned.agent.storage.lvm.linux import Group
from oned.resources.datastores.backends.lvm import group_of

SOUND = diagnosis.Facts("", "", [], is_in_disk_group=True)


@pytest.fixture
def rules(tmp_path, monkeypatch):
    monkeypatch.setattr(linux_facts, "UDEV_FILE", str(file := tmp_path / "rules"))
    return file


def test_the_check_accepts_the_rule_of_the_manual(rules):
    assert not linux_facts._has_udev_rule()
    block = rf"(?s){diagnosis.UDEV_FILE} <<'END'\n(.*?)END"
    rules.write_text(text := re.search(block, full_hosts.commands(lvm.STEPS))[1])
    assert linux_facts._has_udev_rule()
    rules.write_text(text.replace("vg--one--*", "other-*") + text)
    assert linux_facts._has_udev_rule()
    rules.write_text(f"# {text}")
    assert not linux_facts._has_udev_rule()


def test_the_check_accepts_the_rule_of_its_own_advice(rules):
    (finding,) = diagnosis.findings("g", SOUND._replace(has_udev_rule=False), is_optional=False)
    echo = re.search(r"Run on the host: (.*) \| sudo tee", finding)[1]
    rules.write_bytes(subprocess.check_output(["sh", "-c", echo]))
    assert linux_facts._has_udev_rule()


def test_the_rule_matches_volumes_and_stand_ins_but_not_the_hosts_own():
    patterns = re.search(r'name}=="(.*?)"', diagnosis.UDEV_RULE)[1].split("|")
    ours = [mapped_name(f"{group_of(100)}/disk"), Group(group_of(100))._stand_in("disk")]
    names = [*ours, mapped_name("vg-one/root"), mapped_name("debian-vg/root"), "mpatha"]
    assert [name for name in names if any(fnmatchcase(name, it) for it in patterns)] == ours
