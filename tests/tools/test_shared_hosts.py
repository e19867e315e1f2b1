"""Parts that share full hosts run one after another, and leave no lab behind."""

import os
from pathlib import Path

import pytest

from lab.hostlab import acceleration
from lab.hostlab.processes import LabError
from tests.parts import PARTS
from tools import shared_hosts


def test_parts_that_share_hosts_are_gathered_in_their_declared_order():
    names = ("lvm-faults", "console", "nfs-faults", "lvm", "ceph", "nfs")
    gathered = shared_hosts.gather([PARTS[name] for name in names])
    assert " ".join(part.name for part in gathered) == "lvm lvm-faults console nfs nfs-faults ceph"


def test_the_shared_lab_is_removed(monkeypatch):
    monkeypatch.delenv("HOSTLAB_DIR", raising=False)
    with shared_hosts.kept():
        (folder := Path(os.environ["HOSTLAB_DIR"])).mkdir()
        (folder / "lab.json").write_text("{}")
    assert not folder.exists()
    assert "HOSTLAB_DIR" not in os.environ


def test_a_lab_that_the_user_names_stays(monkeypatch, tmp_path):
    monkeypatch.setenv("HOSTLAB_DIR", str(tmp_path))
    (tmp_path / "lab.json").write_text("{}")
    with shared_hosts.kept():
        shared_hosts.discard()
    assert (Path(os.environ["HOSTLAB_DIR"]) / "lab.json").exists()


def test_kvm_can_be_turned_off_but_not_misspelt(monkeypatch):
    monkeypatch.setattr(acceleration, "_guest_boots", lambda: True)
    for choice, is_used in (("", True), ("yes", True), ("no", False)):
        monkeypatch.setenv("HOSTLAB_KVM", choice)
        assert acceleration.has_kvm() == is_used
    monkeypatch.setenv("HOSTLAB_KVM", "off")
    with pytest.raises(LabError, match="takes auto, yes or no"):
        acceleration.has_kvm()


def test_only_yes_forbids_falling_back_to_emulation(monkeypatch):
    monkeypatch.setattr(acceleration, "_guest_boots", lambda: False)
    monkeypatch.setenv("HOSTLAB_KVM", "auto")
    assert not acceleration.has_kvm()
    monkeypatch.setenv("HOSTLAB_KVM", "yes")
    with pytest.raises(LabError, match="no guest boots"):
        acceleration.has_kvm()
