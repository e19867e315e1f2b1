"""Copies of servers stay out of their zone, while servers with two addresses take part."""

import json
import shutil

import pytest

from lab.zonelab.installation import Machine
from oned.model.tables import zone_history
from oned.storage.inspection import frozen
from tests.oned.processes.named_zone import RESOLVER, NamedZone

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

# uvloop resolves names in C, where the test's resolver would not see them.
CLUSTER_DNS = f"""{RESOLVER.replace(".test", ".svc")}
import asyncio, uvloop
uvloop.Loop.getaddrinfo = asyncio.BaseEventLoop.getaddrinfo
uvloop.Loop._debug = False
"""


@pytest.fixture
def zone(tmp_path):
    zone = NamedZone(tmp_path)
    yield zone
    zone.kill(*range(len(zone.machines)))


def state_address(zone, number, host, **variables):
    variables |= dict.fromkeys(("ONED_SERVER_ENDPOINT", "ONED_ZONE_ENDPOINT"), zone.url(host))
    lines = (f"{name}={value}\n" for name, value in variables.items())
    (zone.machines[number].etc / "oned.env").write_text("".join(lines))


def copy_server(zone, number):
    copy = Machine(zone.home / "copy" / f"s{number}")
    copy.environment["PYTHONPATH"] = str(zone.home)
    shutil.copytree(zone.machines[number].home, copy.home, dirs_exist_ok=True)
    zone.machines.append(copy)
    zone.place(len(zone.machines) - 1, f"127.0.2.{number + 1}")


def history(zone, number):
    with frozen(zone.machines[number].var / "one.db") as tables:
        return zone_history.read(tables)


def test_copies_stay_fenced_beside_originals_that_all_state_an_alias(zone):
    zone.found()
    zone.kill(0, 1, 2)
    for number in range(3):
        copy_server(zone, number)
    for number, address in zone.addresses.items():
        state_address(zone, number, address)
    zone.set_dns("fail")
    zone.start(3, 4, 5)
    zone.start(0, 1)  # Nor may a copy replace an original that is down.
    zone.wait(lambda: all(zone.status(number).get("serving") for number in (0, 1)), "serving")
    zone.write_through(0, 1)

    assert zone.status(zone.leader())["members"][2]["last_contact_seconds"] is None
    assert {zone.status(number)["state"] for number in (3, 4, 5)} == {"fenced"}
    assert "If it has moved, run 'oned move'" in zone.log(5)
    assert not list(zone.home.rglob("one.db.replaced-*"))
    process = zone.machines[5].running[-1]
    process.terminate()
    assert process.wait(60) == 0

    zone.set_dns({**zone.records(), "s2.test": zone.addresses[4], "s0.test": zone.addresses[3]})
    zone.kill(0)
    zone.wait(lambda: zone.status(3).get("state", "fenced") != "fenced", "reached by its name")
    assert zone.status(4)["state"] == "fenced"  # Another server's name leads to it.


def test_restored_pod_is_fenced_then_opened_and_takes_over_only_when_activated(zone):
    original, drill = (f"s0.zone-servers.{namespace}.svc" for namespace in ("front", "drill"))
    (zone.home / "sitecustomize.py").write_text(CLUSTER_DNS)
    zone.set_dns({original: "127.0.1.1", drill: "127.0.2.1"})
    state_address(zone, 0, original, ONED_NAMESPACE="front", ONED_BOOTSTRAP="s0")
    zone.start(0)
    document = zone.client(zone.leader()).call("one.document.allocate", 'NAME="kept"', 7)
    zone.kill(0)
    copy_server(zone, 0)
    state_address(zone, 3, original, ONED_NAMESPACE="drill")
    zone.start(3)
    assert zone.status(3)["state"] == "fenced"
    assert original in zone.status(3)["members"][0]["endpoint"]
    assert zone.status(3)["log_index"] > 0
    zone.kill(3)

    state_address(zone, 3, drill, ONED_NAMESPACE="drill")
    zone.machines[3].environment["ONED_REBUILD"] = json.dumps({"id": "open", "server": "s0"})
    code, output = zone.machines[3].run("onedb", "prepare")
    assert code == 0, output
    zone.start(3)
    zone.wait(lambda: zone.status(3)["serving"], "serving")
    assert zone.status(3)["activation"] == "inactive"
    assert "kept" in zone.client(3).call("one.document.info", document)
    assert f"//{original}:{zone.port}" not in zone.client(3).call("one.zone.info", 0)
    assert zone_history.is_older(history(zone, 0), than=history(zone, 3))

    zone.start(0)
    zone.leader()
    code, output = zone.onezone(3, "activate", "0")
    assert (code != 0, "a server of the original answers" in output) == (True, True), output
    zone.kill(0)
    code, output = zone.onezone(3, "activate", "0")
    assert code == 0, output
    zone.wait(lambda: zone.status(3)["activation"] == "active", "active")
