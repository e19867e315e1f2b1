"""The steps of the acceptance test, in their order."""

import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from urllib.parse import urlsplit

from oned.cli.client import ApiError, NoAnswerError
from oned.cli.terminal import echo
from oned.model.vm_states import State
from proof.acceptance import Failed, NotTested
from proof.acceptance.machines import Machine, fulfilled
from proof.acceptance.vm import Vm

Step = tuple[str, Callable[[], None]]

_STARTUP_SECONDS = 3
"""A guest may open its port shortly before it obeys the power button."""
_DISK = "DISK = [TYPE = fs, SIZE = 16, FORMAT = raw, DEV_PREFIX = vd]"
_BEST_SERVER = -1


@dataclass
class Acceptance:
    """One run with a VM of the template ``template_id``.

    Attributes:
        needs: those of ``machines.NEEDS`` without which it fails.
        fenced: the host whose failure is rehearsed, if any.
    """

    vm: Vm
    template_id: int
    needs: frozenset[str]
    fenced: str
    _hosts: dict[str, Machine] = field(default_factory=dict)
    _servers: list[Machine] = field(default_factory=list)

    def checks(self) -> Iterator[Step]:
        """Yield the checks of the zone and the hosts. ``prepare`` must have run."""
        yield "onezone check", partial(self._check, "onezone", "check")
        for name, oid in self.vm.hosts.items():
            yield f"onehost check {name}", partial(self._check, "onehost", "check", str(oid))

    def operations(self) -> Iterator[Step]:
        """Yield the VM's operations. Each needs a running guest, and leaves one."""
        yield "boot", self._boot
        if self.needs:
            yield f"needs {' '.join(sorted(self.needs))}", self._verify_needs
        yield "reboot", self._reboot
        yield "power off and resume", self._power_off
        yield "suspend and resume", self._suspend
        yield "attach and detach a disk", partial(self._plug, "attach", "detach", "DISK")
        yield "attach and detach a NIC", partial(self._plug, "attachnic", "detachnic", "NIC")
        yield "take and delete a disk snapshot", self._snapshot
        for host in self._other_hosts() or [""]:
            yield f"live migration to {host or 'another host'}", partial(self._migrate, True, host)
        yield "cold migration", partial(self._migrate, False)
        yield "switchover during a suspend", partial(self._with_switchover, self._suspend)
        live = partial(self._migrate, True)
        yield "switchover during a live migration", partial(self._with_switchover, live)
        if self.fenced:
            yield f"failure of {self.fenced}", self._rehearse_failure

    def prepare(self) -> None:
        """Create the VM on hold, find its hosts, and print what the run is testing on."""
        vm = self.vm
        if self.fenced:
            self._require_empty_host()
        extra = "HA_POLICY = RESTART" if self.fenced else ""
        vm.oid = vm.session.call("one.template.instantiate", self.template_id, vm.name, True, extra)
        echo(f"VM {vm.oid} is {vm.name}, in the zone at {vm.session.client.endpoint}")
        if vm.info().find("TEMPLATE/DISK[PERSISTENT='YES']") is not None:
            raise Failed("the template has a persistent image, which the test would change")
        for verdict in vm.read("vm.why", vm.oid).iterfind("HOST"):
            name, oid = verdict.findtext("NAME", ""), int(verdict.findtext("ID", ""))
            if reason := verdict.findtext("REASON"):
                echo(f"host {name}: not eligible. {reason}")
                continue
            vm.hosts[name], self._hosts[name] = oid, vm.ssh.describe(name)
            report = partial(self._attribute, name)
            echo(
                f"host {name}: {self._hosts[name].system}, {report('HYPERVISOR')},"
                f" libvirt {report('LIBVIRT_VERSION')}, {report('MODELNAME')}"
            )
        if not vm.hosts or (self.fenced and self.fenced not in vm.hosts):
            raise Failed(f"the VM cannot run on {self.fenced or 'any host'}")
        if self.fenced and not self._attribute(self.fenced, "FENCE_AGENT"):
            raise Failed(f"{self.fenced} has no FENCE_AGENT")
        for datastore in vm.read("datastorepool.info"):
            echo(f"datastore {datastore.findtext('NAME')}: {datastore.findtext('TM_MAD')}")
        for endpoint in self._endpoints():
            system = ""
            if any(need.endswith("-servers") for need in self.needs):
                self._servers.append(vm.ssh.describe(urlsplit(endpoint).hostname or ""))
                system = f": {self._servers[-1].system}"
            echo(f"server {endpoint}{system}")

    def _endpoints(self) -> list[str]:
        zone = self.vm.read("zone.info", self.vm.session.zone_id())
        return [endpoint.text or "" for endpoint in zone.iterfind("SERVER_POOL/SERVER/ENDPOINT")]

    def _attribute(self, host: str, name: str) -> str:
        return self.vm.read("host.info", self.vm.hosts[host]).findtext(f"TEMPLATE/{name}", "")

    def _other_hosts(self) -> list[str]:
        current = self.vm.host()
        return [host for host in self.vm.hosts if host != current]

    def _check(self, program: str, *arguments: str) -> None:
        command = [str(Path(sys.executable).with_name(program)), *arguments]
        if subprocess.run(command, stdin=subprocess.DEVNULL, check=False).returncode:
            raise Failed("its findings are printed above")

    def _boot(self) -> None:
        vm = self.vm
        vm.operate("action", "release")
        self._verify_started()
        echo(f"It runs on {vm.host()}. Its first disk: {vm.ssh.storage(vm.host(), vm.domain)}")

    def _verify_started(self) -> None:
        self.vm.verify()
        time.sleep(_STARTUP_SECONDS)

    def _verify_needs(self) -> None:
        storage = self.vm.ssh.storage(self.vm.host(), self.vm.domain)
        if missing := self.needs - fulfilled(list(self._hosts.values()), self._servers, storage):
            raise Failed(f"this zone and template do not provide {', '.join(sorted(missing))}")

    def _reboot(self) -> None:
        vm = self.vm
        goes_down = partial(vm.wait_until, lambda: not vm.answers(), "the guest has not gone down")
        vm.operate("action", "reboot", meanwhile=goes_down)
        self._verify_started()

    def _power_off(self) -> None:
        self.vm.operate("action", "poweroff")
        self.vm.verify(State.POWEROFF)
        self.vm.operate("action", "resume")
        self._verify_started()

    def _suspend(self, meanwhile: Callable[[], None] | None = None) -> None:
        self.vm.operate_if_supported("action", "suspend", meanwhile=meanwhile)
        self.vm.verify(State.SUSPENDED)
        self.vm.operate("action", "resume")
        self.vm.verify()

    def _plug(self, attach: str, detach: str, kind: str) -> None:
        """Attach a small volatile disk, or a NIC in the first NIC's network, and detach it."""
        vm = self.vm

        def devices() -> set[int]:
            return {int(oid.text or "") for oid in vm.info().iterfind(f"TEMPLATE/{kind}/{kind}_ID")}

        before = devices()
        network = vm.info().findtext("TEMPLATE/NIC/NETWORK_ID")
        model = vm.info().findtext("TEMPLATE/NIC/MODEL") or "virtio"
        nic = f'NIC = [NETWORK_ID = {network}, MODEL = "{model}"]'
        vm.operate_if_supported(attach, _DISK if kind == "DISK" else nic)
        vm.verify()
        [device] = devices() - before
        vm.operate(detach, device)
        vm.verify()

    def _snapshot(self) -> None:
        snapshot = self.vm.operate_if_supported("disksnapshotcreate", 0, "acceptance")
        self.vm.verify()
        self.vm.operate("disksnapshotdelete", 0, snapshot)
        self.vm.verify()

    def _migrate(
        self, is_live: bool, host: str = "", meanwhile: Callable[[], None] | None = None
    ) -> None:
        """Move the VM to ``host``, or to any other. The zone must enforce the host's capacity."""
        if not (host := host or next(iter(self._other_hosts()), "")):
            raise NotTested("only one host is eligible")
        target = self.vm.hosts[host]
        self.vm.operate_if_supported("migrate", target, is_live, True, meanwhile=meanwhile)
        self.vm.verify(on=host)

    def _with_switchover(self, operation: Callable[..., None]) -> None:
        """Run an operation, and move the leadership as soon as the operation has begun."""
        vm = self.vm
        if len(self._endpoints()) <= 1:
            raise NotTested("the zone has only one server")
        zone = vm.session.zone_id()
        states = []

        def term() -> int:
            return int(vm.read("zone.raftstatus").findtext("TERM", ""))

        def switch_over() -> None:
            former_term = term()
            try:
                with suppress(NoAnswerError):  # The endpoint may move with the leader.
                    vm.session.call("one.zone.transferleader", zone, _BEST_SERVER)
            except ApiError as error:
                raise Failed(error.message) from error
            vm.wait_until(lambda: term() > former_term, "the leader has not changed")
            states.append(vm.state())

        operation(meanwhile=switch_over)
        if states[0] in (State.RUNNING, State.SUSPENDED):
            raise NotTested("the operation had ended before the switchover did")

    def _require_empty_host(self) -> None:
        """Raise ``Failed`` if the zone or libvirt knows another VM on the host that is to fail."""
        vm = self.vm
        hosts = [host for host in vm.read("hostpool.info") if host.findtext("NAME") == self.fenced]
        if not hosts:
            raise Failed(f"no host is named {self.fenced}")
        domains = {f"one-{oid.text}" for oid in hosts[0].iterfind("VMS/ID")}
        if others := (domains | set(vm.ssh.guests(self.fenced))) - {vm.domain}:
            raise Failed(f"{self.fenced} has other VMs: {', '.join(sorted(others))}")

    def _rehearse_failure(self) -> None:
        """Let the user cut a host off, and verify its fencing, the restart, and its return."""
        vm, host = self.vm, self.fenced
        if vm.host() != host:
            vm.operate("migrate", vm.hosts[host], False, True)
        vm.verify(on=host)
        forecast = vm.read("vm.ha", vm.oid)
        if forecast.findtext("OUTLOOK") != "PROTECTED":
            reasons = " ".join(text.text or "" for text in forecast.iterfind("REASON/TEXT"))
            raise Failed(f"the VM would not restart. {reasons}")
        echo(f"{host} WILL BE POWERED OFF, with any server or storage that it also runs.")
        echo("To agree, type its name:")
        if sys.stdin.readline().strip() != host:
            raise Failed("the power-off was not confirmed")
        self._require_empty_host()
        echo(f"Now pull the network cables of {host}, but not that of its management controller.")

        def is_fenced() -> bool:
            has_moved = vm.host() != host  # Read first, so that fencing cannot come in between.
            phase = self._attribute(host, "FENCE_STATE")
            if has_moved and phase not in ("FENCED", "BLOCKLISTED"):
                raise Failed(f"the VM has left {host}, which is not fenced")
            return phase == "FENCED"

        try:
            vm.wait_until(is_fenced, f"{host} is not fenced")
            vm.wait_until(
                lambda: vm.host() != host and vm.state() is State.RUNNING,
                "the VM has not restarted",
            )
            vm.verify(without=host)
        finally:
            echo(f"Now plug the cables of {host} in again, and power it on.")
        vm.wait_until(lambda: not self._attribute(host, "FENCE_STATE"), f"{host} is not back")
        if vm.ssh.describe(host).boot_id == self._hosts[host].boot_id:
            raise Failed(f"{host} has not rebooted, so its fence device has not powered it off")
        vm.verify()
