"""Today's agent reads the journal and the VM records that each release left on a real host."""

import json
import shutil

import pytest

from lab.cloudlab.servers import exchange_keys
from lab.hostlab.lab import temporary
from oned.agent.agent import Agent
from oned.agent.errors import Stale
from oned.agent.linux import Linux
from oned.model.pools.encryption import AttributeCipher
from oned.resources.vms.records import envelope
from tests.releases import thawed
from tests.releases.thawed import each_release, eventually
from tools.releases.frozen import zones
from tools.releases.frozen.answers import Client

WITH_RECORDS = zones.releases("sealed.bck")
"""Both came with 0.6."""


def agent_of(home, terms_later):
    token = json.loads((home / "journal" / "token.json").read_text())
    term = token["term"] + terms_later
    return Agent(Linux(str(home)), {"history": token["history"], "term": term})


@each_release("host.tar.xz")
async def test_the_journal_rejects_a_former_leader_and_repeats_no_order(release, tmp_path):
    home = thawed.unpack(release, "host", tmp_path)
    with pytest.raises(Stale):
        await agent_of(home, -1).accept()
    await (agent := agent_of(home, 1)).accept()
    (victim := tmp_path / "victim").touch()
    states = set()
    for file in (home / "journal" / "orders").iterdir():
        entries = json.loads(file.read_text())
        states.add((entries[-1]["action"], entries[-1]["state"]))
        for entry in (it for it in entries if it["result"]):
            order = {"id": entry["id"], "subject": file.stem, "sequence": entry["sequence"]}
            order |= {"timeout_seconds": 60, "work": {"action": "remove", "path": str(victim)}}
            assert await agent.run(order, pytest.fail) == entry["result"]
            assert (await agent.run(order | {"id": "late"}, pytest.fail))["outcome"] == "cancelled"
    assert victim.exists()
    assert states >= {("destroy", "finished"), ("prepare", "working"), ("boot", "finished")}


@pytest.mark.parametrize("release", WITH_RECORDS)
async def test_vm_records_are_found_and_opened(release, tmp_path):
    home = thawed.unpack(release, "host", tmp_path)
    cipher = AttributeCipher((thawed.unpack_zone(release, tmp_path) / "one_key").read_text())
    await (agent := agent_of(home, 1)).accept()
    query = {
        "query": "survey-vms",
        "root": f"{home}/datastores",
        "with_domains": False,
        "after": "",
    }
    page = (await agent.ask(query | {"local": [], "shared": [], "skipped": []}))["details"]
    names = {
        envelope.unseal(cipher, "".join(it["record"]), it["subject"]).vm().name
        for it in page["directories"]
        if it["record"]
    }
    assert (len(page["directories"]), page["errors"]) == (4, {})
    assert names >= {"real-running", "real-destroy"}


@pytest.mark.integration
@pytest.mark.timeout(600)
@each_release("host.tar.xz")
def test_open_orders_finish_on_a_real_host(release, tmp_path):
    """The host has rebooted meanwhile, so the guest that ran is powered off."""
    zone, ids = thawed.zone_of(release, tmp_path), zones.recorded(release)["ids"]
    home = zone.variables.pop("FROZEN_STAND_IN")
    with temporary(tmp_path / "lab", 1, kvm=False) as lab:
        (host,) = lab.hosts
        shutil.copytree(home, host.path("/var/lib/one"), symlinks=True, dirs_exist_ok=True)
        host.run("chown", "-R", "oneadmin:", "/var/lib/one", user="root")
        exchange_keys(zone.directory, lab)
        shutil.copy(lab.ssh_directory / "config", zone.directory / "ssh")
        with zone.running(), zone.client(Client) as client:

            def reach(**wanted):
                def others():
                    found = client.outcomes()
                    return [
                        (name, found[f"vm {ids[name]}"])
                        for name, state in wanted.items()
                        if state not in found[f"vm {ids[name]}"]
                    ]

                eventually(others)

            thawed.wait_until_converted(client)
            off, on = "STATE=8", "LCM_STATE=3"
            reach(real_running=off, real_destroy=off, real_prepare=on, real_boot=on)
            client.call("vm.action", "resume", ids["real_destroy"])
            reach(real_destroy=on)
            thawed.assert_sound(zone)
        booted = sorted(run.domain for run in lab.runs())
        assert booted == sorted(f"one-{ids[f'real_{it}']}" for it in ("destroy", "prepare", "boot"))
