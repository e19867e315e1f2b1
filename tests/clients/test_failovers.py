"""Unmodified clients create twenty VMs through a follower, while five leaders are killed."""

import json
import os
import subprocess
import time

import pytest

from lab.ansible import program
from tests.clients import terraform
from tests.clients.plays import Ansible

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

VMS, KILLS = 20, 5

MAIN_TF = f"""
terraform {{
  required_providers {{
    opennebula = {{ source = "OpenNebula/opennebula" }}
  }}
}}
resource "opennebula_virtual_machine" "each" {{
  count  = {VMS}
  name   = "tf-${{count.index}}"
  cpu    = 0.1
  memory = 32
}}
"""


def run_through_failovers(zone, follower, command, environment, folder, *, prefix):
    """Run a command, kill the leader each time that it creates a VM, and check the VMs' names."""
    one = zone.client(follower)

    def names():
        return [vm.NAME for vm in one.vmpool.info(-2, -1, -1, -1).VM if vm.NAME.startswith(prefix)]

    def other_leader():
        if zone.leader()["name"] == follower["name"]:
            one.zone.transferleader(0, -1)
        return zone.leader()

    with (
        (folder / "output").open("w") as output,
        subprocess.Popen(
            command,
            env=environment,
            cwd=folder,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
        ) as child,
    ):
        for _ in range(KILLS):
            leader, count = other_leader(), len(names())
            while len(names()) == count and count < VMS and child.poll() is None:
                time.sleep(0.02)
            assert child.poll() is None, (folder / "output").read_text()
            zone.kill(leader)
            zone.leader()
            zone.up()
    assert child.returncode == 0, (folder / "output").read_text()
    assert sorted(names()) == sorted(f"{prefix}{number}" for number in range(VMS))


@terraform.needed
def test_terraform(zone, follower, tmp_path):
    (tmp_path / "main.tf").write_text(MAIN_TF)
    environment = terraform.variables(tmp_path, *zone.session.split(":"))
    environment |= {"PATH": os.environ["PATH"], "OPENNEBULA_ENDPOINT": follower["endpoint"]}
    command = ["terraform", "apply", "-auto-approve", "-no-color", "-parallelism=3"]
    run_through_failovers(zone, follower, command, environment, tmp_path, prefix="tf-")


def test_ansible(zone, follower, tmp_path):
    zone.client(follower).template.allocate("NAME=small CPU=0.1 VCPU=1 MEMORY=32")
    vm = {"template_name": "small", "attributes": {"name": "play-{{ item }}"}}
    # The pause leaves time to restart the servers.
    task = {"community.general.one_vm": vm, "loop": [*range(VMS)], "loop_control": {"pause": 2}}
    play = [{"hosts": "localhost", "gather_facts": False, "tasks": [task]}]
    (tmp_path / "play.json").write_text(json.dumps(play))
    environment = Ansible(tmp_path, follower["endpoint"], zone.session).environment
    command = [program("ansible-playbook"), "play.json"]
    run_through_failovers(zone, follower, command, environment, tmp_path, prefix="play-")
