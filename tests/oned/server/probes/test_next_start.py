"""What would keep a running server from starting again."""

import pytest

from oned.base.advice import LOCAL, PACKAGE
from oned.config import load_config
from oned.server.probes.next_start import NextStart

UNIT = "opennebula.service"


@pytest.fixture
def probe(tmp_path):
    (tmp_path / "proc/self").mkdir(parents=True)
    (tmp_path / "oned.conf").write_text("PORT = 2633\n")

    def start(platform, group=f"0::/system.slice/{UNIT}"):
        (tmp_path / "proc/self/cgroup").write_text(f"{group}\n")
        return NextStart(load_config(tmp_path / "oned.conf"), platform, tmp_path)

    return start


async def found(probe):
    await probe.step()
    return [finding.detail for finding in probe.judge({})]


@pytest.mark.parametrize(
    ("name", "text"), [("oned.conf", "PORT = secret\n"), ("oned.env", "ONED_SERVER_PEER=secret\n")]
)
async def test_a_file_that_would_be_refused_is_named_until_it_is_mended(
    probe, tmp_path, name, text
):
    running = probe(LOCAL)
    assert await found(running) == []
    (tmp_path / name).write_text(text)
    assert await found(running) == [f"would refuse its {name} at its next start"]
    (tmp_path / name).write_text("UNKNOWN=1\n")
    assert await found(running) == []


@pytest.mark.parametrize("unit", [UNIT, "own.service"])
async def test_the_unit_that_runs_the_server_must_be_enabled(probe, tmp_path, unit):
    running = probe(PACKAGE, f"0::/system.slice/{unit}")
    assert await found(running) == ["would not start after a reboot: its unit is not enabled"]
    wanted = tmp_path / "etc/systemd/system/multi-user.target.wants"
    wanted.mkdir(parents=True)
    (wanted / unit).symlink_to(f"/lib/systemd/system/{unit}")
    assert await found(running) == []


async def test_a_server_without_a_system_service_needs_no_unit(probe):
    assert await found(probe(LOCAL)) == []
    assert await found(probe(PACKAGE, "0::/user.slice/user@0.service/app.slice/a.service")) == []
