"""Restores a copy of a zone, and asks whom the hosts obey."""

import json
import shutil
import subprocess
import sys
from pathlib import Path

from lab.cloudlab.cloud import Cloud
from lab.cloudlab.servers import Servers
from oned.cli.server import local_commands
from oned.cli.server.local_server import ssh_directory
from oned.cli.server.local_zone import LocalZone

ONEDB = Path(sys.executable).with_name("onedb")
COPY = "server-0"


def onedb(zone: LocalZone, name: str, *arguments: object) -> str:
    server = zone.servers[name]
    environment = server.environment(
        auth_file=zone.auth_file, zone_endpoint=server.endpoint, bootstrap=""
    )
    command = [ONEDB, *map(str, arguments), "--config", server.config.path]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def restore(cloud: Cloud, zone: Servers, *source: object) -> str:
    """Lose all servers and their databases, and rebuild the zone."""
    zone.kill_all()
    for directory in zone.state_directories():
        for file in directory.glob("one.db*"):
            file.unlink()
    first, *others = zone.local.servers
    said = onedb(zone.local, first, "restore", *source, "--first-server")
    for name in (first, *others):
        zone.local.start(name)
    for name in others:
        zone.local.register(name)
        zone.local.wait_until_voter(name)
    cloud.client = zone.client()
    return said


def prepare_copy(zone: Servers, directory: Path) -> LocalZone:
    """Prepare one server with the zone's one_key, without which it would lock the VMs."""
    with local_commands.opened(directory) as copy:
        copy.prepare(1, base_port=None, election_timeout_ms=None)
    shutil.copy(zone.local.directory / "one_key", directory)
    return copy


def give_keys(zone: Servers, copy: LocalZone) -> None:
    keys = ssh_directory(zone.local.directory)
    shutil.copytree(keys, ssh_directory(copy.directory), dirs_exist_ok=True)


def obeyed(cloud: Cloud) -> set[str]:
    tokens = (host.run("cat", "journal/token.json") for host in cloud.lab.hosts)
    return {json.loads(each)["history"] for each in tokens}
