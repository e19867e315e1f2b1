"""``kubectl onezone reclaim``, answered through the modelled pod proxy by the daemon's handlers."""

import xmlrpc.client

import pytest
from aiohttp import web

from oned.model.calls.failures import Failure
from onezone_operator.plugin import reclaim
from tests.oned.resources.support.decisions import ONEADMIN, Known
from tests.oned.resources.support.reclaiming_zone import ReclaimingZone


@pytest.fixture
def zone(server, monkeypatch):
    """VMs 0 and 1 are later, and so is the network of VM 1. The first change loses its answer."""
    restored, lost = ReclaimingZone(Known()), []
    backup = restored.back_up()
    restored.deploy("NAME=web")
    restored.deploy(f"NIC=[NETWORK_ID={restored.add_network('late', 'br7')}]")
    restored.lose_database(backup)

    async def answer(_pod, body):
        (session, *arguments), method = xmlrpc.client.loads(body)
        assert session == server.world.session
        try:
            reply, kind = [True, restored.known(ONEADMIN, method, *arguments), 0], ""
        except Failure as failure:
            reply, kind = [False, failure.text, 0x800], "refused"
        if "<RESULT>done" in str(reply) and not lost:
            lost.append(reply)
            reply, kind = [False, "The leader has changed", 0x800], "unknown"
        text = xmlrpc.client.dumps((reply,), methodresponse=True)
        return web.Response(text=text, content_type="text/xml", headers={"X-One-Failure": kind})

    monkeypatch.setattr(server, "_call_server", answer)
    monkeypatch.setattr(reclaim, "POLL_SECONDS", 0)
    return restored


async def test_it_previews_reclaims_and_says_what_is_left(run, zone):
    zone.compare()
    preview = await run("reclaim", "zone")
    assert preview.stdout.startswith(
        "VM 0 (web): it was created later\n  it becomes RUNNING on kvm-a, owned by alice\n"
    ), preview.output
    assert (preview.exit_code, list(zone.kinds())) == (0, [0, 1])
    partial = await run("reclaim", "zone", "--confirm")
    assert 'To do: create the network "late"' in partial.stdout
    assert "Reclaimed 1 of 2 VMs." in partial.stdout
    assert (partial.exit_code, list(zone.kinds())) == (1, [1])
    zone.add_network("late", "br7")
    assert (await run("reclaim", "zone", "--vm", "1", "--confirm")).exit_code == 0
    assert (await run("reclaim", "zone", "--confirm")).stdout == "Nothing differs.\n"
    zone.assert_manageable()


async def test_a_silent_host_is_named_and_can_be_given_up(run, zone):
    zone.compare(silent=["kvm-c"])
    command = ("reclaim", "zone", "--timeout", "0")
    assert "kubectl onezone reclaim zone --give-up kvm-c" in (await run(*command)).stdout
    wrong = await run(*command, "--give-up", "kvm-x", "--confirm")
    assert (wrong.exit_code, "does not wait for" in wrong.stderr) == (1, True)
    for options, status in (((), "awaited"), (("--confirm",), "given up")):
        await run(*command, "--give-up", "kvm-c", *options)
        assert f"host kvm-c ({status})" in (await run(*command)).stdout
    assert (await run(*command, "--dismiss")).exit_code == 2


async def test_a_named_gateway_is_looked_up_as_one(run, zone):
    zone.compare()
    unknown = await run("reclaim", "zone", "--gateway", "7")
    assert "gateway 7 does not differ" in unknown.output
    assert (await run("reclaim", "zone", "--gateway", "7", "--vm", "0")).exit_code == 2
