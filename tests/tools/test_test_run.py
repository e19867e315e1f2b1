"""The targets that run tests leave no test out, and leave nothing running or enabled."""

import os
import subprocess
from pathlib import Path

import pytest

from lab import apt
from tests import parts
from tools import leftovers

ROOT = Path(__file__).resolve().parents[2]


@pytest.mark.parametrize("part", parts.PARTS.values(), ids=parts.PARTS)
def test_a_part_names_what_exists_and_is_documented(part):
    assert set(part.needs) <= set(parts.PREPARATIONS)
    assert part.description
    for test in part.tests:
        file, _, name = test.partition("::")
        assert (ROOT / file).exists()
        assert (
            name[:1] in ("", "*") or f"def {name.partition('[')[0]}(" in (ROOT / file).read_text()
        )


@pytest.mark.parametrize("markers", [(), ("integration",)])
def test_every_file_is_collected_by_the_part_that_it_belongs_to(markers):
    files = [file for suite in parts.SUITES for file in (ROOT / suite).rglob("test_*.py")]
    assert Path(__file__).resolve() in files
    for file in (file.relative_to(ROOT) for file in files):
        part = parts.PARTS[parts.part_of(f"{file}::test_new", markers)]
        assert any(file.is_relative_to(path) for path in part.paths), file
        assert parts.may_have(part, str(file), markers)


def test_a_part_imports_only_the_files_that_it_may_have_tests_in():
    owners = {
        it.name for it in parts.PARTS.values() if parts.may_have(it, "proof/tests/test_sim.py")
    }
    assert owners == {"smoke", "samples", "seeds"}
    assert not parts.may_have(parts.PARTS["processes"], "tests/test_new.py", ["timeout"])


def test_make_test_installs_nothing():
    assert not [part.name for part in parts.QUICK if part.needs or part.background]


def test_the_longest_prefix_decides():
    file = "tests/e2e/test_rolling_update.py"
    assert parts.part_of(f"{file}::test_roll_changes_the_leader_once", ()) == "kind"
    assert parts.part_of(f"{file}::test_bad_image_stops_at_one_pod", ()) == "kind-features"


@pytest.mark.integration
def test_a_run_stops_its_daemons_and_no_other_process():
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as other:
        with leftovers.stopped_afterwards():
            daemon = ["setsid", "--fork", "sh", "-c", "echo started; read line; echo survived"]
            own = subprocess.Popen(daemon, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
            assert own.stdout.readline() == b"started\n"
        assert own.communicate()[0] == b""
        assert other.poll() is None


def test_only_services_of_new_packages_are_disabled(tmp_path):
    wants, runlevel = (
        tmp_path / "etc/systemd/system/multi-user.target.wants",
        tmp_path / "etc/rc2.d",
    )
    policy = tmp_path / "usr/sbin/policy-rc.d"
    for directory in (wants, runlevel, policy.parent):
        directory.mkdir(parents=True)
    (wants / "ssh.service").symlink_to("../ssh.service")
    with apt.services_disabled(tmp_path):
        (wants / "haproxy.service").symlink_to("../haproxy.service")
        (runlevel / "S01haproxy").symlink_to("../init.d/haproxy")
        assert subprocess.call([policy], env=os.environ | {"ONEZONE_NO_SERVICES": "1"}) == 101
        assert subprocess.call([policy]) == 0
    assert [link.name for link in wants.iterdir()] == ["ssh.service"]
    assert [link.name for link in runlevel.iterdir()] == ["K01haproxy"]
    assert not policy.exists()
