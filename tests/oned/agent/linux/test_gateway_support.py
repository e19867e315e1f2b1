"""Whether a host says that it can run gateways, with its real programs."""

import os
import shutil

import pytest

from oned.agent.linux import gateway_support, programs
from oned.agent.protocol.requirements import GATEWAY_PROGRAMS

pytestmark = pytest.mark.skipif(
    os.geteuid() != 0 or not all(map(programs.is_installed, (*GATEWAY_PROGRAMS, "sudo"))),
    reason="needs root, and the programs of gateways",
)


@pytest.mark.parametrize(
    ("broken", "reason"),
    [("sudo", "sudo tee /etc/sudoers.d/oneadmin-gateways"), ("dnsmasq", "need dnsmasq 2.85")],
)
async def test_a_host_names_what_fails_until_it_is_checked_again(
    broken, reason, tmp_path, monkeypatch
):
    (tmp_path / broken).symlink_to(shutil.which("false"))
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    support = gateway_support.GatewaySupport()
    verdict = await support.verdict(is_fresh=False)
    assert verdict.startswith("NO: ")
    assert reason in verdict
    (tmp_path / broken).unlink()
    assert await support.verdict(is_fresh=True) == "YES"
