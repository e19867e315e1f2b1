"""A real zone and real hosts with a full disk, a hanging mount, a busy port and slow downloads."""

import shlex
from collections.abc import Iterator

import pytest

from lab.cloudlab import servers
from lab.cloudlab.cloud import DATASTORES, NAME, RECOVER, Cloud, settle, state_of, vm_template
from lab.hostlab import guests
from lab.hostlab.lab import VIRSH, Host, Lab
from lab.hostlab.processes import succeeds
from oned.cli.client import Client, ClientError
from oned.model.vm_states import State
from tests.cloud.host_trouble import HANGING_MOUNT, running_on

pytestmark = [pytest.mark.integration, pytest.mark.timeout(400)]

# Answers the first request for each path, which is the examination, and stalls the copy.
WEB_SERVER = """
import socket, threading
server, seen, stalled = socket.create_server(("127.0.0.1", {port})), set(), []
def serve():
    while True:
        client = server.accept()[0]
        if (request := client.recv(4096)) in seen:
            stalled.append(client)
        else:
            seen.add(request)
            client.sendall(b"HTTP/1.0 200 OK\\r\\n\\r\\n" + bytes(512))
            client.close()
threading.Thread(target=serve, daemon=True).start()
print(flush=True)
open(0).read()
"""


# libvirt looks for its disk with the domain locked.
STUCK_DOMAIN = """<domain type="qemu"><name>stuck</name><memory>16384</memory>
<os><type>hvm</type></os>
<devices><disk><source file="{}/disk"/><target dev="vda"/></disk></devices></domain>"""


@pytest.fixture(scope="module")
def zone(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cloud]:
    with servers.running(tmp_path_factory.mktemp("zone"), lab) as running:
        cloud = Cloud(running.client(), lab)
        cloud.register()
        yield cloud
        assert running.exceptions() == []


@pytest.fixture
def cloud(zone: Cloud) -> Iterator[Cloud]:
    yield zone
    zone.clear()


@pytest.fixture
def host(lab: Lab) -> Host:
    """Host 0 of the zone, which is also its storage host."""
    return lab.hosts[0]


def deploy(cloud: Cloud, template: str) -> int:
    vm = cloud.call("vm.allocate", template, True)
    cloud.call("vm.deploy", vm, 0)
    return vm


def error_of(cloud: Cloud, vm: int) -> str:
    return cloud.info("vm", vm).findtext("USER_TEMPLATE/ERROR", "")


def count(host: Host, module: str) -> int:
    return host.run("ps", "-eww", "-o", "args").count(f"oned.agent.{module}")


@pytest.fixture
def store(host: Host) -> Iterator[str]:
    """The system datastore, on a small file system."""
    store = f"{DATASTORES}/0"
    mount = f"mkdir -p {store}; mount -t tmpfs -o size=120m,mode=755,uid=oneadmin tmpfs {store}"
    host.run("sh", "-c", mount, user="root")
    yield store
    host.run("sh", "-c", f"umount --lazy {store} && chown oneadmin {store}", user="root")


def test_a_full_disk_pauses_a_guest_until_it_has_space(
    store: str, cloud: Cloud, host: Host
) -> None:
    image = cloud.import_image("linux", guests.linux())
    template = vm_template(image, guests.LINUX_MEMORY_MB).replace(
        "CONTEXT = [", 'CONTEXT = [START_SCRIPT = "yes | dd of=/dev/vdb bs=1M; sync", '
    )
    vm = deploy(cloud, f"{template}DISK = [TYPE = fs, FORMAT = raw, SIZE = 120, TARGET = vdb]")
    settle(lambda: "paused (I/O error)" not in error_of(cloud, vm))
    cloud.call("vm.action", "reboot", vm)
    settle(lambda: "REBOOT: The domain is paused" not in cloud.call("vm.log", vm))
    host.run("mount", "-o", "remount,size=400m", store, user="root")
    settle(lambda: "running again" not in cloud.call("vm.log", vm))
    assert error_of(cloud, vm) == ""
    assert guests.wait_for_page(cloud.address(vm))["boots"] == 1


def test_a_hanging_mount_affects_only_its_datastore(cloud: Cloud, host: Host) -> None:
    mount = f"{DATASTORES}/777"

    def is_warned() -> bool:
        return f"{mount} does not answer" in cloud.info("host", 0).findtext(".//WARNING", "")

    with running_on(host, "sh", "-c", HANGING_MOUNT, mount):
        vm = deploy(cloud, vm_template(cloud.import_image("tiny", guests.tiny())))
        cloud.wait_for_boot(vm)
        settle(lambda: not is_warned())
        assert cloud.info("host", 0).findtext("TEMPLATE/ERROR") is None
        assert state_of(cloud.info("vm", vm)) is State.RUNNING
        # An agent that loses its connection must exit although its threads are blocked.
        agent = host.run("pgrep", "-of", "oned.agent.serv[e]").strip()
        host.run("kill", host.run("ps", "-o", "ppid=", agent).strip())
        settle(lambda: agent in host.run("ps", "-eo", "pid=").split())
        settle(lambda: count(host, "serve") != 1)
    settle(is_warned)


@pytest.mark.parametrize("kind", ["fuse.glusterfs", "fuse"], ids=["network", "other"])
def test_a_domain_that_blocks_libvirt_affects_no_other(cloud: Cloud, host: Host, kind: str) -> None:
    template, mount = vm_template(cloud.import_image("tiny", guests.tiny())), f"{DATASTORES}/778"
    cloud.wait_for_boot(earlier := deploy(cloud, template))
    host.run("tee", "stuck.xml", stdin=STUCK_DOMAIN.format(mount))
    with running_on(host, "sh", "-c", HANGING_MOUNT, mount, kind):
        host.run("sh", "-c", f"{shlex.join(VIRSH)} create stuck.xml >/dev/null 2>&1 &")
        settle(lambda: succeeds(*host.ssh(), "timeout", "3", *VIRSH, "list"))
        cloud.wait_for_boot(later := deploy(cloud, template))
        cloud.call("vm.action", "reboot-hard", earlier)
        cloud.wait_for_boot(earlier, 2)
        host.virsh("suspend", f"one-{later}")
        settle(lambda: "paused (user)" not in error_of(cloud, later))
        cloud.call("vm.action", "poweroff", earlier)
        cloud.wait_for_vm(earlier, State.POWEROFF)
        assert cloud.info("host", 0).findtext("TEMPLATE/ERROR") is None
    assert "UNKNOWN" not in cloud.call("vm.log", earlier) + cloud.call("vm.log", later)
    settle(lambda: host.domains() != [f"one-{later}"])


def test_a_retry_avoids_a_vnc_port_that_is_in_use(cloud: Cloud, host: Host) -> None:
    template = vm_template(cloud.import_image("tiny", guests.tiny()))
    vm = cloud.call("vm.allocate", f"{template}GRAPHICS = [TYPE = vnc]", True)
    with running_on(host, "python3", "-c", WEB_SERVER.format(port=5900 + vm)):
        cloud.call("vm.deploy", vm, 0)
        cloud.wait_for_vm(vm, State.BOOT_FAILURE)
        assert f"the next attempt gets port {5901 + vm}" in error_of(cloud, vm)
        cloud.call("vm.recover", vm, RECOVER["retry"])
        cloud.wait_for_boot(vm)


def test_a_tenant_needs_permission_for_loopback_and_delays_nobody(cloud: Cloud, host: Host) -> None:
    cloud.call("user.allocate", "alice", "a-secret", "core")
    alice, store = Client(cloud.client.endpoint, "alice:a-secret"), cloud.find("datastore", NAME)

    def download(name: int) -> None:
        alice.call("one.image.allocate", f"NAME=i{name} PATH=http://127.0.0.1:8000/{name}", store)

    with running_on(host, "python3", "-c", WEB_SERVER.format(port=8000)):
        with pytest.raises(ClientError, match="it is a loopback address"):
            download(0)
        cloud.call("datastore.update", store, "SAFE_ADDRESSES = 127.0.0.1", 1)
        for name in range(8):
            download(name)
        cloud.wait_for_boot(deploy(cloud, vm_template(cloud.import_image("tiny", guests.tiny()))))
        assert 0 < count(host, "transfers.download") <= 4
