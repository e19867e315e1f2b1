"""Adds two hypervisors on this machine to a zone, and starts a first VM.

    hosts   start the hosts, and let them and the zone's servers trust each other
    up      the same; then register them, start a VM and print its IP
    down    remove the hosts, and their VMs, images and network from the zone

The zone is the local one in the directory ZONE. Without that variable it is the one that has the
hosts already, else that of `make up`, else ./zone. HOSTLAB_DIR is where the hosts' disks are.
"""

import argparse
import base64
import os
import sys
from pathlib import Path

from lab.cloudlab import servers
from lab.cloudlab.cloud import NAME, Cloud, vm_template
from lab.hostlab import acceleration, guests, packages
from lab.hostlab.lab import DEFAULT_FOLDER, Lab
from lab.processes import BenchmarkError
from oned.agent.trust import client_context
from oned.cli.client import Client, ClientError
from oned.cli.server.local_cloud import DemoCloud
from oned.cli.server.local_zone import LocalZone
from oned.model.vm_states import State
from tools import commands
from tools.envs import clusters, zones

LAB = Lab(DEFAULT_FOLDER)
OWNER = LAB.folder / "zone"
"""Holds the name of the zone that uses the hosts."""
VM = "lab-vm"


class Local:
    """A zone of `make run` or `oned zone up`."""

    def __init__(self, directory: str) -> None:
        self._zone = LocalZone(Path(directory).resolve())
        self.name = str(self._zone.directory)

    def is_running(self) -> bool:
        return self._zone.load() and self._zone.leader() is not None

    def client(self) -> Client:
        return self._zone.client(next(iter(self._zone.servers.values())).shared_endpoint)

    def auth_file(self) -> Path:
        return self._zone.auth_file

    def exports(self) -> str:
        return f"ONE_XMLRPC={self.client().endpoint} ONE_AUTH={self.auth_file()}"

    def exchange_keys(self) -> None:
        servers.exchange_keys(self._zone.directory, LAB)


class OnKind:
    """The zone of `make up`. The pods of other clusters cannot reach this machine's hosts."""

    name = "the zone of `make up`"

    def is_running(self) -> bool:
        if (cluster := clusters.find()) is None:
            return False
        cluster.use()
        return bool(cluster.kind_name) and commands.answers("kubectl", "get", "onezone", zones.NAME)

    def client(self) -> Client:
        session = self._secret("auth", "one_auth").strip()
        if (endpoint := zones.endpoint(zones.NAME)).startswith("http:"):
            return Client(endpoint, session)
        # The zone's certificate always names localhost, but not always a node.
        return Client(
            zones.endpoint(zones.NAME, "localhost"),
            session,
            context=client_context(self._save_authority()),
            address=zones.node_address(),
        )

    def exports(self) -> str:
        variables = f"ONE_XMLRPC={(url := zones.endpoint(zones.NAME))} ONE_AUTH={self.auth_file()}"
        if url.startswith("http:"):
            return variables
        return f"{variables} ONE_CERT_DIR={self._save_authority().parent}"

    def _save_authority(self) -> Path:
        file = LAB.folder / "trusted" / "ca.crt"
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(self._secret("tls", r"ca\.crt"))
        return file

    def _secret(self, suffix: str, key: str) -> str:
        secret = ("secret", f"{zones.NAME}-{suffix}", "-o", f"jsonpath={{.data.{key}}}")
        return base64.b64decode(commands.output("kubectl", "get", *secret)).decode()

    def auth_file(self) -> Path:
        file = LAB.folder / "one_auth"
        file.touch(0o600)
        file.write_text(self.client().session)
        return file

    def exchange_keys(self) -> None:
        plugin = Path(sys.executable).with_name("kubectl-onezone")
        commands.output(plugin, "known-hosts", zones.NAME, "--add", "-", stdin=LAB.known_hosts)
        LAB.authorize(commands.output(plugin, "ssh-key", zones.NAME))


def owner() -> str | None:
    """Return the name of the zone that uses the hosts."""
    return OWNER.read_text() if OWNER.exists() else None


def find_zone(name: str | None) -> Local | OnKind | None:
    """Return the named zone, or the first default one, if it is running."""
    for each in [name] if name else [OnKind.name, "zone"]:
        zone = OnKind() if each == OnKind.name else Local(each)
        if zone.is_running():
            return zone
    return None


def start_hosts() -> Local | OnKind:
    """Start the hosts unless they are running, and return their zone."""
    if reason := packages.unsupported():
        commands.fail(reason)
    zone = find_zone(os.environ.get("ZONE") or owner())
    if owner() and (zone is None or zone.name != owner()):
        commands.fail(
            f"the hosts belong to {owner()}: start and use that zone, or remove them",
            next_command="make cloud-down",
        )
    if zone is None:
        commands.fail(
            "no zone runs on this machine",
            next_command="make run; or: make up",
        )
    packages.install()
    guests.build()
    kvm = LAB.settings.kvm if LAB.hosts else acceleration.has_kvm()
    commands.say(f"starting two hosts with {'KVM' if kvm else 'emulation (QEMU)'}")
    LAB.up(2, kvm=kvm)
    OWNER.write_text(zone.name)
    zone.exchange_keys()
    DemoCloud(zone.client()).isolate()
    commands.say(f"hosts: {' '.join(host.address for host in LAB.hosts)}")
    commands.say(f"a guest's image on both: {LAB.share(guests.linux())}")
    return zone


def up() -> None:
    """Create what is missing of hosts, datastore, network, image, template and VM."""
    zone = start_hosts()
    cloud = Cloud(zone.client(), LAB)
    commands.say(f"creating the hosts, and a datastore, network, image and template named {NAME}")
    cloud.register()
    image = cloud.import_image(NAME, guests.linux())
    template = cloud.ensure("template", NAME, vm_template(image, guests.LINUX_MEMORY_MB))
    if (vm := cloud.find("vm", VM)) is None:
        vm = cloud.call("template.instantiate", template, VM)
    elif not any(run.is_running for run in LAB.runs(f"one-{vm}")) and LAB.runs(f"one-{vm}"):
        cloud.wait_for_vm(vm, State.POWEROFF)
        cloud.call("vm.action", "resume", vm)
    commands.say(f"waiting for VM {vm} to answer")
    cloud.wait_for_vm(vm, State.RUNNING)
    guests.wait_for_page(address := cloud.address(vm))
    commands.say(f"""
The VM {VM} runs, and its IP is {address}

  curl http://{address}/
  export {zone.exports()}
  .venv/bin/onevm list

Another VM:                  .venv/bin/onetemplate instantiate {NAME}
Hosts and VMs go away with:  make cloud-down""")


def down() -> None:
    """Remove the hosts, whether or not their zone answers."""
    try:
        if LAB.hosts and owner() and (zone := find_zone(owner())):
            commands.say("deleting the lab's VMs, images, network and hosts")
            LAB.up()  # only a host can confirm that a VM is gone
            Cloud(zone.client(), LAB).unregister()
    finally:
        LAB.down()


def main() -> None:
    verbs = {"hosts": start_hosts, "up": up, "down": down}
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("verb", choices=verbs)
    try:
        verbs[parser.parse_args().verb]()
    except (BenchmarkError, ClientError) as error:
        commands.fail(str(error))


if __name__ == "__main__":
    main()
