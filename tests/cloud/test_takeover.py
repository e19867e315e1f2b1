"""A standby takes over real hosts and a running guest, and hands them back."""

import subprocess
from pathlib import Path

import pytest

from lab.cloudlab.cloud import Cloud, settle, vm_template
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Servers
from lab.hostlab import guests
from oned.cli.server import local_commands
from oned.cli.server.local_zone import LocalZone
from oned.model.vm_states import State
from tests.cloud.moving import watched
from tests.cloud.restored_zones import COPY, ONEDB, give_keys, obeyed, onedb, prepare_copy, restore

pytestmark = [pytest.mark.integration, pytest.mark.alone, pytest.mark.timeout(580)]


def onezone(zone: LocalZone, *arguments: str, code: int = 0) -> str:
    server = zone.servers[zone.wait_for_leader()[0]]
    environment = server.environment(
        auth_file=zone.auth_file, zone_endpoint=server.endpoint, bootstrap=""
    )
    environment["ONE_XMLRPC"] = server.endpoint
    command = [ONEDB.with_name("onezone"), *arguments, "0"]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == code, done.stdout + done.stderr
    return done.stderr if code else done.stdout


def settings(own: Path, followed: Path) -> str:
    return f'ARCHIVE=[LOCATION="{own}",INTERVAL=1]\nSTANDBY=[LOCATION="{followed}",INTERVAL=1]\n'


def journals(cloud: Cloud) -> list[str]:
    """Return the hosts' journals, without the mark that the primary moves with each record."""
    script = r"""
        find journal -name '*.json' ! -name token.json -printf '%p %T@ ' -exec cat {} ';' | sort
        sed 's/, "mark": "[^"]*"//' journal/token.json
    """
    return [host.run("sh", "-c", script) for host in cloud.lab.hosts]


def test_a_drill_a_disaster_and_the_way_back(cloud: Cloud, zone: Servers, tmp_path: Path) -> None:
    first, second = tmp_path / "first", tmp_path / "second"
    first.mkdir()
    second.mkdir()
    zone.configure(lambda _: settings(first, second))
    settle(lambda: not list(first.glob("*/base/*.bck")))
    standby = prepare_copy(zone, tmp_path / "standby")
    with standby.servers[COPY].config.path.open("a") as file:
        file.write(f"\n{settings(second, first)}")
    give_keys(zone, standby)
    onedb(standby, COPY, "restore", first, "--latest", "--first-server", "--standby")
    try:
        standby.start(COPY)
        tiny = vm_template(cloud.import_image("tiny", guests.tiny()))
        linux = vm_template(cloud.import_image("linux", guests.linux()), guests.LINUX_MEMORY_MB)
        guest = Guest.boot(cloud, zone, linux)
        guest.page()
        with watched(cloud.address(guest.vm)):
            before, histories = journals(cloud), obeyed(cloud)
            said = onezone(standby, "promote", "--drill")
            assert ("The primary is alive" in said, "ready to take over" in said) == (True, True)
            assert journals(cloud) == before

            applied = zone.local.wait_for_leader()[1]["applied"]
            settle(lambda: standby.wait_for_leader()[1]["standby"]["index"] < applied)
            zone.kill_all()
            onezone(standby, "promote", "--disaster")
            settle(lambda: obeyed(cloud) & histories)
            taken = Cloud(standby.client(standby.servers[COPY].endpoint), cloud.lab)
            later = int(taken.call("vm.allocate", tiny, False))
            taken.wait_for_vm(later, State.RUNNING)

            zone.heal()
            settle(lambda: zone.local.wait_for_leader()[1]["activation"] != "inactive")
            advice = zone.local.wait_for_leader()[1]["activation_advice"]
            assert standby.servers[COPY].endpoint in advice

            settle(lambda: not list(second.glob("*/base/*.bck")))
            restore(cloud, zone, second, "--latest", "--standby")
            onezone(standby, "handover")
            histories = obeyed(cloud)
            assert "nothing is lost" in onezone(zone.local, "promote")
            settle(lambda: obeyed(cloud) & histories)
            assert "is connected to a leader" in onezone(standby, "activate", code=255)
            cloud.call("vm.action", "terminate-hard", later)
            cloud.wait_for_vm(later, State.DONE)
            cloud.wait_for_vm(guest.vm, State.RUNNING)
    finally:
        standby.save()
        local_commands.down(standby.directory)
