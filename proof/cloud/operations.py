"""Every operation that sends an order: how to get there, ask for it, and check the result."""

import uuid
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Literal, NamedTuple
from xml.etree import ElementTree as ET

from lab.cloudlab.cloud import IMAGE_READY, RECOVER, Cloud, id_of, state_of
from lab.cloudlab.gates import Moment
from lab.hostlab import guests
from oned.model.vm_states import State
from oned.resources.vms import lifecycle

type Facts = Iterator[tuple[str, object, object]]
"""Each fact's name, its actual value, and its expected final value."""


class Subject(NamedTuple):
    """An object whose operation the API has accepted."""

    name: str
    facts: Callable[[], Facts]

    def problems(self) -> list[str]:
        return [
            f"{self.name}: {what}: {found}, expected {expected}"
            for what, found, expected in self.facts()
            if found != expected
        ]


type Request = Callable[[], Subject]


def _new_image(cloud: Cloud, template: str = "") -> int:
    return cloud.import_image(uuid.uuid4().hex, guests.tiny(), template)


@dataclass(frozen=True)
class ImageOperation:
    verb: Literal["create --path", "create --size", "clone", "delete"]
    action: str

    @property
    def command(self) -> str:
        return f"oneimage {self.verb}"

    def arrange(self, cloud: Cloud) -> Request:
        name, content = uuid.uuid4().hex, guests.tiny().read_bytes()
        match self.verb:
            case "create --path":
                template = f"PATH = {cloud.lab.share(guests.tiny())}"
                return lambda: _created(cloud, cloud.create_image(name, template), content)
            case "create --size":
                template = "TYPE = DATABLOCK\nSIZE = 1\nFORMAT = raw"
                return lambda: _created(cloud, cloud.create_image(name, template), bytes(2**20))
            case "clone":
                image = _new_image(cloud)
                return lambda: _created(cloud, cloud.call("image.clone", image, name), content)
            case "delete":
                image = _new_image(cloud)
                return lambda: _delete(cloud, image)


def _created(cloud: Cloud, image: int, content: bytes) -> Subject:
    def facts() -> Facts:
        yield "state", cloud.info("image", image).findtext("STATE"), IMAGE_READY
        file = cloud.image_file(image)
        yield "file is complete", file.is_file() and file.read_bytes() == content, True

    return Subject(f"image-{image}", facts)


def _delete(cloud: Cloud, image: int) -> Subject:
    file = cloud.image_file(image)
    cloud.call("image.delete", image)

    def facts() -> Facts:
        yield "listed", image in map(id_of, cloud.pool("image")), False
        yield "file exists", file.exists(), False

    return Subject(f"image-{image}", facts)


@dataclass(frozen=True)
class VmOperation:
    """One order of a command of ``onevm``.

    Attributes:
        step: the declared step at which it is held, as ``kind.step``.
        starts: how often libvirt must have started the domain in the end.
        boots: how many boots the guest must have counted on its disk.
        persistent: that count must arrive in the image.
    """

    verb: str
    step: str
    action: str
    before: State = State.RUNNING
    after: State = State.RUNNING
    starts: int = 1
    boots: int = 1
    persistent: bool = False

    @property
    def command(self) -> str:
        return f"onevm {self.verb}"

    def arrange(self, cloud: Cloud) -> Request:
        image = _new_image(cloud, "PERSISTENT = YES" if self.persistent else "")
        vm = cloud.create_vm(image, hold=True)
        if self.before is State.PROLOG_FAILURE:
            file = cloud.image_file(image)
            hidden = file.rename(file.with_suffix(".hidden"))
            cloud.call("vm.action", "release", vm)
            cloud.wait_for_vm(vm, self.before)
            hidden.rename(file)
        elif self.before is not State.HOLD:
            cloud.call("vm.action", "release", vm)
            cloud.wait_for_boot(vm)
        if stop := {State.POWEROFF: "poweroff-hard", State.SUSPENDED: "suspend"}.get(self.before):
            cloud.call("vm.action", stop, vm)
            cloud.wait_for_vm(vm, self.before)
        return lambda: self._request(cloud, vm, image)

    def _request(self, cloud: Cloud, vm: int, image: int) -> Subject:
        match self.verb.split(" --"):
            case ["deploy"]:
                hosts = cloud.pool("host")
                cloud.call("vm.deploy", vm, id_of(hosts[vm % len(hosts)]))
            case ["recover", option]:
                cloud.call("vm.recover", vm, RECOVER[option])
            case words:
                cloud.call("vm.action", "-".join(words), vm)
        return Subject(f"vm-{vm}", lambda: self._facts(cloud, vm, image))

    def _facts(self, cloud: Cloud, vm: int, image: int) -> Facts:
        yield "state", state_of(cloud.info("vm", vm)).name, self.after.name
        yield "open orders", len(ET.fromstring(cloud.call("vm.orders", vm))), 0
        runs = cloud.lab.runs(f"one-{vm}")
        yield "starts", len(runs), self.starts
        yield "running", sum(run.is_running for run in runs), int(self.after is State.RUNNING)
        has_disk = self.after in (State.RUNNING, State.POWEROFF, State.SUSPENDED)
        yield "boots on disks", cloud.boots(vm), [self.boots] if has_disk else []
        saved = guests.tiny_boots(cloud.image_file(image))
        yield "boots in the image", saved, self.boots if self.persistent else 0


type Operation = ImageOperation | VmOperation

OPERATIONS: tuple[Operation, ...] = (
    ImageOperation("create --path", "import"),
    ImageOperation("create --size", "create"),
    ImageOperation("clone", "create"),
    ImageOperation("delete", "remove"),
    VmOperation("deploy", "deploy.prepare", "prepare", before=State.HOLD),
    VmOperation("deploy", "deploy.boot", "boot", before=State.HOLD),
    VmOperation("poweroff", "poweroff.shutdown", "shutdown", after=State.POWEROFF),
    VmOperation("poweroff --hard", "poweroff.destroy", "destroy", after=State.POWEROFF),
    VmOperation("resume", "resume.boot", "boot", before=State.POWEROFF, starts=2, boots=2),
    VmOperation("suspend", "suspend.save", "checkpoint", after=State.SUSPENDED),
    VmOperation("resume", "restore.restore", "checkpoint", before=State.SUSPENDED, starts=2),
    VmOperation("reboot", "reboot.reboot", "reboot", boots=2),
    VmOperation("reboot --hard", "reboot.reboot", "reset", boots=2),
    VmOperation("terminate", "terminate.shutdown", "shutdown", after=State.DONE),
    VmOperation("terminate", "terminate.save", "save", after=State.DONE, persistent=True),
    VmOperation("terminate", "terminate.release", "release", after=State.DONE),
    VmOperation("terminate", "terminate.delete", "delete", after=State.DONE, persistent=True),
    VmOperation(
        "terminate --hard", "terminate.destroy", "destroy", after=State.DONE, persistent=True
    ),
    VmOperation("recover --retry", "deploy.prepare", "prepare", before=State.PROLOG_FAILURE),
    VmOperation("recover --recreate", "recreate.release", "release", starts=2),
    VmOperation("recover --recreate", "recreate.delete", "delete", starts=2),
    VmOperation("recover --delete", "delete.release", "release", after=State.DONE),
    VmOperation("recover --delete", "delete.delete", "delete", after=State.DONE),
    VmOperation("recover --success", "inspect.inspect", "inspect"),
    VmOperation(
        "recover --failure",
        "deploy.prepare",
        "inspect",
        State.PROLOG_FAILURE,
        State.PROLOG_FAILURE,
        starts=0,
    ),
)

OWN_TESTS = {
    "adopt": "tests/cloud/test_moving_in.py",
    **dict.fromkeys(("backup", "backup-discard", "backup-restore"), "tests/cloud/test_backups.py"),
    "network-update": "tests/cloud/test_tenant_networks.py",
    **dict.fromkeys(("restart", "relocate"), "tests/cloud/test_days_work.py"),
    **dict.fromkeys(("disk-resize", "disk-saveas"), "tests/cloud/test_snapshots.py"),
    **{
        f"{kind}-{verb}": "tests/cloud/test_snapshots.py"
        for kind in ("snapshot", "disk-snapshot")
        for verb in ("create", "revert", "delete")
    },
    **dict.fromkeys(("exec", "exec-cancel"), "tests/cloud/test_guest_access.py"),
    **dict.fromkeys(
        ("stop", "undeploy", "deploy-stopped", "deploy-undeployed"), "tests/cloud/test_undeploy.py"
    ),
    **dict.fromkeys(("resize", "updateconf", "nic-update"), "tests/cloud/test_reconfiguration.py"),
    **dict.fromkeys(
        ("live-migrate", "migrate", "poweroff-saved", "undeploy-saved"),
        "tests/cloud/test_migration.py",
    ),
    **dict.fromkeys(
        ("disk-attach", "disk-detach", "nic-attach", "nic-detach"),
        "tests/cloud/test_guest_hotplug.py",
    ),
}
"""The kinds whose faults on real hosts need another guest or other storage than a round has."""

ONLY_SIMULATED = ("wake.wake", "suspend.inspect", "restore.inspect")
"""These steps follow another fault."""


def uncovered_steps() -> list[str]:
    """The declared steps that nothing above accounts for."""
    covered = {*ONLY_SIMULATED, *(it.step for it in OPERATIONS if isinstance(it, VmOperation))}
    return [
        f"{name}.{step}"
        for name, kind in lifecycle.KINDS.items()
        for step in kind.STEPS
        if name not in OWN_TESTS and f"{name}.{step}" not in covered
    ]


def step_of(cloud: Cloud, subject: Subject) -> str:
    """The step at which the zone has a VM's operation."""
    found = ET.fromstring(cloud.call("vm.operations", int(subject.name.removeprefix("vm-"))))
    return f"{found.findtext('OPERATION/KIND')}.{found.findtext('OPERATION/STEP')}"


def moments_of(operation: Operation) -> list[Moment]:
    """An inspection, and the release of a stopped guest, have no effect to be held in."""
    is_idle = isinstance(operation, VmOperation) and (
        operation.action == "inspect" or operation.step == "terminate.release"
    )
    return [one for one in Moment if not (is_idle and one is Moment.DURING)]
