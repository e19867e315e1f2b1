"""``oned move`` gives servers new addresses, and keeps copies out."""

import shutil

import pytest

from lab.zonelab.installation import Machine
from oned.model.tables import zone_history
from oned.net import pki
from oned.net.pki.issuing import hosts_in
from oned.storage.inspection import frozen
from tests.oned.processes.named_zone import NamedZone

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]


@pytest.fixture
def zone(tmp_path, request):
    zone = NamedZone(tmp_path, tls=getattr(request, "param", False))
    try:
        zone.found()
        yield zone
    finally:
        zone.kill(*range(len(zone.machines)))


def move(zone, number, *words):
    code, output = zone.machines[number].run("oned", "move", *words)
    assert code == 0, output
    return output


def wait_until_stored(zone, *numbers):
    files = [zone.machines[number].var / "move.json" for number in numbers]
    zone.wait(lambda: not any(file.exists() for file in files), "stored")


def identity(zone, number):
    with frozen(zone.machines[number].var / "one.db") as tables:
        return zone_history.read(tables), zone.status(number)["disk"]


@pytest.mark.parametrize("zone", [True], indirect=True, ids=["https"])
def test_all_servers_move_without_a_quorum_despite_a_typo_and_a_crash(zone):
    before = [identity(zone, number) for number in range(3)]
    zone.kill(2)
    document = zone.client(zone.leader()).call("one.document.allocate", 'NAME="kept"', 7)
    zone.kill(0, 1)
    zone.set_dns({})
    for number in range(3):
        zone.place(number, f"127.0.2.{number + 1}")
    words = [f"s{number}={address}" for number, address in zone.addresses.items()]

    assert "Renewed: " in move(zone, 0, "s0=127.0.2.1", "s1=127.0.2.99")
    zone.machines[0].serve("pki", "serve")
    assert "but ONED_SERVER_ENDPOINT is https://s0.test" in move(zone, 0, *words)
    zone.start(0)
    zone.machines[0].running[-1].kill()
    assert "Renewed: " in move(zone, 1, *words)
    zone.start(0, 1)
    wait_until_stored(zone, 0, 1)
    move(zone, 2, *words)  # It is late, and lacks entries.
    zone.start(2)
    wait_until_stored(zone, 2)

    zone.write_through(0, 1, 2)
    assert "kept" in zone.client(2).call("one.document.info", document)
    assert ".test" not in zone.client(2).call("one.zone.info", 0)
    assert [identity(zone, number) for number in range(3)] == before
    (certificate,) = pki.read_authorities(zone.machines[1].etc / "api/tls.crt")
    assert {"127.0.1.2", "127.0.2.2"} <= set(hosts_in(certificate))
    assert "server_endpoint" in zone.problems(0)
    assert move(zone, 0, *words).count("stays at") == 3


def test_copy_stays_out_until_it_replaces_its_original_which_then_stays_out(zone):
    zone.kill(2)
    copy = Machine(zone.home / "copy" / "s2")
    copy.environment["PYTHONPATH"] = str(zone.home)
    shutil.copytree(zone.machines[2].home, copy.home, dirs_exist_ok=True)
    zone.machines.append(copy)
    zone.place(3, "127.0.2.3")
    zone.start(2)
    code, output = copy.run("oned", "move", "s2=127.0.2.3")
    assert (code, "this machine is a copy" in output) == (1, True), output
    assert not (copy.var / "move.json").exists()

    zone.kill(2)
    shutil.copytree(zone.machines[2].var, copy.var, dirs_exist_ok=True)
    move(zone, 3, "s2=127.0.2.3")
    zone.start(3)
    zone.wait(lambda: "run the same 'oned move'" in zone.log(3), "refused")
    assert zone.status(3)["leader_id"] == -1
    zone.wait(lambda: "move_pending" in zone.problems(3), "reported")

    for number in (0, 1):  # while they run
        move(zone, number, "s2=127.0.2.3")
    wait_until_stored(zone, 0, 1, 3)
    zone.write_through(0, 1, 3)

    zone.start(2)
    zone.wait(lambda: "run the same 'oned move'" in zone.log(2), "refused")
    assert (zone.status(2)["leader_id"], zone.status(2)["database"]) == (-1, "ok")
    zone.write_through(0, 1, 3)
