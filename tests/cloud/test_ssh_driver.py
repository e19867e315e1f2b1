"""The SSH driver and the agent's process, with a real sshd."""

import asyncio
import os
import re
import shutil
import socket
import subprocess
import uuid
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from lab.hostlab.lab import Host, Lab, temporary
from lab.processes import wait_until
from oned.agent.protocol import Disk, Measure, Order, Origin, Token, Work
from oned.config.cloud import TimeoutSettings
from oned.controller.drivers.interface import Connection, TokenRejected, Unreachable
from oned.controller.drivers.ssh import connection, launch, ping_budget
from oned.controller.drivers.ssh.driver import SshDriver
from oned.net.pki import ssh
from oned.resources.zone.restores import original, testimony

pytestmark = [pytest.mark.integration, pytest.mark.timeout(180)]

TOKEN = Token(history="zone", term=5)
IMAGES = "/var/lib/one/datastores/1"
MEASURE = Measure(query="measure", directory="/var/tmp")
AGENT_PID = "/var/tmp/agent.pid"
SERVE = "oned/agent/serve.py"


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with temporary(tmp_path_factory.mktemp("lab"), 1) as lab:
        yield lab


@pytest.fixture
def host(lab: Lab) -> Host:
    return lab.hosts[0]


@pytest.fixture
def keys(lab: Lab, tmp_path: Path) -> Path:
    return Path(shutil.copytree(lab.ssh_directory, tmp_path / "ssh"))


@pytest.fixture
def driver(keys: Path) -> SshDriver:
    return SshDriver(keys)


@pytest.fixture
async def leader(driver: SshDriver, host: Host) -> AsyncIterator[Connection]:
    with replaced(host, "python3", f'echo $$ > {AGENT_PID}; exec /usr/bin/python3 "$@"'):
        opened = await driver.connect(host.name, TOKEN)
    with closing(opened):
        yield opened


def order(work: Work) -> Order:
    name = uuid.uuid4().hex
    return Order(id=name, subject=name, sequence=1, timeout_seconds=120, work=work)


async def until(condition: Callable[[], bool], what: str) -> None:
    await asyncio.to_thread(wait_until, condition, what)


def signal_agent(host: Host, signal: str) -> bool:
    """Signal the agent of the fixture ``leader``; False if it has ended."""
    return not host.run("sh", "-c", f"kill -{signal} $(cat {AGENT_PID}) || echo gone")


async def refusal(driver: SshDriver, name: str) -> str:
    with pytest.raises(Unreachable) as caught:
        await driver.connect(name, TOKEN)
    return str(caught.value)


def follow_advice(message: str, program: str) -> None:
    subprocess.run(re.findall(rf"`({program}.*?)`", message)[0], shell=True, check=True)


@contextmanager
def replaced(host: Host, program: str, script: str) -> Iterator[None]:
    path = host.path(f"/usr/local/bin/{program}")
    path.write_text(f"#!/bin/sh\n{script}\n")
    path.chmod(0o755)
    try:
        yield
    finally:
        path.unlink()


@contextmanager
def held(host: Host, program: str) -> Iterator[Path]:
    """The program waits until the block ends. Each start adds a line to the file."""
    starts = f"/var/tmp/{program}.starts"
    wait = 'while [ -e "$0" ]; do sleep 0.05; done'
    with replaced(host, program, f'echo >> {starts}; {wait}; exec /usr/bin/{program} "$@"'):
        yield host.path(starts)


async def test_an_order_outlives_its_connection(
    leader: Connection, driver: SshDriver, host: Host
) -> None:
    disk = Disk(name="empty", source=None, format="qcow2", size_mb=8, filesystem="")
    create, lines = order({"action": "create", "directory": IMAGES, "disk": disk}), list[str]()
    with held(host, "qemu-img") as starts:
        running = asyncio.create_task(leader.run(create, lines.append))
        await until(starts.exists, "the order has begun")
        assert (await leader.ask(MEASURE))["space"]["total_mb"] > 0, "calls do not wait in line"
        leader.close()
        with pytest.raises(Unreachable):
            await running
    await until(lambda: not signal_agent(host, "0"), "the agent exits")
    assert lines
    assert host.path(f"{IMAGES}/empty").exists()
    with closing(await driver.connect(host.name, TOKEN)) as successor:
        assert (await successor.run(create, print))["outcome"] == "done"


async def test_a_host_reports_to_its_leader_and_fences_a_former_one(
    leader: Connection, driver: SshDriver, host: Host
) -> None:
    reports = leader.reports(hypervisor="qemu", datastores="/var/tmp", interval_seconds=60)
    assert (await anext(reports))["domains"] == {}
    with pytest.raises(TokenRejected):
        await driver.connect(host.name, Token(history="zone", term=4))
    leader.close()
    with pytest.raises(Unreachable):
        await anext(reports)


async def test_a_hung_agent_is_unreachable_although_sshd_answers(
    leader: Connection, host: Host
) -> None:
    signal_agent(host, "STOP")
    try:
        with pytest.raises(Unreachable, match="no answer"):
            async with asyncio.timeout(10):
                await leader.ask(MEASURE)
    finally:
        signal_agent(host, "CONT")


async def test_longer_timeouts_let_a_slow_host_answer(keys: Path, host: Host) -> None:
    """The agent's start, its silence and libvirt's answer each outlast their default."""
    patient = SshDriver(keys, timeouts=TimeoutSettings(ssh=60, libvirt=60))
    slow_start = f'echo $$ > {AGENT_PID}; sleep 10; exec /usr/bin/python3 "$@"'
    (await patient.connect(host.name, TOKEN)).close()  # installs the agent
    with replaced(host, "python3", slow_start):
        leader = await patient.connect(host.name, TOKEN)
    slow_list = 'case "$*" in *" list "*) sleep 11 ;; esac; exec /usr/bin/virsh "$@"'
    with closing(leader), replaced(host, "virsh", slow_list):
        signal_agent(host, "STOP")
        await asyncio.sleep(13)
        signal_agent(host, "CONT")
        reports = leader.reports(hypervisor="qemu", datastores="/var/tmp", interval_seconds=60)
        report = await anext(reports)
    assert (report["domains"], report["problems"]) == ({}, [])


async def test_a_restored_zone_sees_the_leader_of_a_host_that_gets_no_pings(
    leader: Connection, driver: SshDriver, host: Host, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(ping_budget, "PER_SECOND", 0.001)
    reports = leader.reports(hypervisor="qemu", datastores="/var/tmp", interval_seconds=600)
    await anext(reports)
    await asyncio.sleep(2 * connection.PING_SECONDS)
    assert original.signs_of_host(host.name, await driver.run_script(host.name, testimony.SCRIPT))


async def test_another_version_runs_beside_this_one_and_exits_when_its_leader_is_silent(
    leader: Connection, keys: Path, host: Host, monkeypatch: pytest.MonkeyPatch
) -> None:
    sources = launch.agent_sources()
    sources[SERVE] = sources[SERVE].replace("SILENCE_SECONDS = 60", "SILENCE_SECONDS = 3")
    monkeypatch.setattr(connection, "PING_SECONDS", 40)
    ended = asyncio.Event()
    (await launch.Launcher(keys, sources).connect(host.name, TOKEN)).on_close(ended.set)
    async with asyncio.timeout(30):
        await ended.wait()
    assert (await leader.ask(MEASURE))["outcome"] == "done"


@pytest.mark.parametrize(
    ("python", "message"),
    [
        ("exec missing-python", "apt install python3"),
        ("echo out of memory >&2; exit 1", "out of memory"),
        ("echo Welcome; echo oned agent; exec cat /dev/zero", "too long"),
    ],
)
@pytest.mark.usefixtures("leader")  # It installs the agent.
async def test_a_broken_host(driver: SshDriver, host: Host, python: str, message: str) -> None:
    with replaced(host, "python3", python):
        assert message in await refusal(driver, host.name)


async def test_the_advised_commands_repair_a_login(
    driver: SshDriver, keys: Path, host: Host
) -> None:
    stranger = (keys / ssh.PUBLIC_KEY).read_text()
    for name in ssh.FILES:
        (keys / name).unlink()
    (keys / ssh.CONFIG).write_text("StrictHostKeyChecking no\nUserKnownHostsFile none\n")
    follow_advice(await refusal(driver, host.address), "ssh-keygen -t")
    follow_advice(await refusal(driver, host.address), "ssh-keyscan")
    assert "ssh-copy-id" in await refusal(driver, host.address)
    host.authorize((keys / ssh.PUBLIC_KEY).read_text())
    (keys / ssh.KNOWN_HOSTS).write_text(f"{host.address} {stranger}")
    follow_advice(await refusal(driver, host.address), "ssh-keygen -R")
    (await driver.connect(host.address, TOKEN)).close()
    assert "getent hosts" in await refusal(driver, "no..name")
    assert "neither a host name" in await refusal(driver, "-oProxyCommand=id")


async def test_silent_hosts_do_not_hold_up_a_live_one(
    driver: SshDriver, keys: Path, host: Host
) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        (keys / ssh.CONFIG).write_text(f"Host 127.0.0.1\nPort {silent.getsockname()[1]}\n")
        waiting = [asyncio.create_task(refusal(driver, "127.0.0.1")) for _ in range(40)]
        (await asyncio.create_task(driver.connect(host.address, TOKEN))).close()
        assert not any(task.done() for task in waiting)
    assert all("systemctl start sshd" in text for text in await asyncio.gather(*waiting))


async def test_a_file_on_the_front_end_is_imported_across_a_change_of_leader(
    leader: Connection, driver: SshDriver, host: Host, tmp_path: Path
) -> None:
    file, content = tmp_path / "disk", bytes(512) + os.urandom(5 * 2**20)
    file.write_bytes(content)
    origin = Origin(path=str(file), safe_dirs=[str(tmp_path)], restricted_dirs=["/"])
    file.chmod(0o600)
    assert "No such file" in (await leader.ask({"query": "stat", "origin": origin}))["message"]
    file.chmod(0o644)
    assert (await leader.ask({"query": "stat", "origin": origin}))["size_mb"] == 6
    upload = order({"action": "import", "path": f"{IMAGES}/sent", "origin": origin, "size_mb": 6})
    with held(host, "setpriv") as starts:
        running = asyncio.create_task(leader.run(upload, print))
        await until(starts.exists, "the download begins")
        leader.close()
        with pytest.raises(Unreachable):
            await running
    with closing(await driver.connect(host.name, TOKEN)) as successor:
        assert (await successor.run(upload, print))["outcome"] == "done"
    assert host.path(f"{IMAGES}/sent").read_bytes() == content
