"""Console forms that add hosts, take them out of service, and move the zone's leadership.

``self.id`` is the host or server. A server is *impaired* if a problem, such as a slow disk, makes
it a poor leader.
"""

from collections.abc import Iterator

from oned.console import messages
from oned.console.forms import flushes
from oned.console.forms.base import ApiCall, Form, Send
from oned.console.forms.fields import Field, options_of
from oned.console.viewer import parse
from oned.model.calls import wording
from oned.model.tables.orders import DUMMY
from oned.resources.hosts.model import DRIVERS, Host
from oned.template import types

_ENABLE = 0
_DISABLE = 1


class NewHost(Form):
    NAME = "host-create"
    TITLE = "Add host"

    def fields(self) -> Iterator[Field]:
        """Ask for the host's name, hypervisor and cluster."""
        hint = "A name or address at which the machine has libvirt and accepts the zone's SSH key."
        yield Field("NAME", "Name", hint=hint, is_required=True)
        hint = "qemu works without hardware virtualization, and dummy only simulates a host."
        kind = types.Choice(*DRIVERS)
        both = ("im_mad", "vmm_mad")
        yield Field("DRIVER", "Hypervisor", kind, hint=hint, is_required=True, supplies=both)
        yield cluster_field(self)

    def call(self) -> ApiCall:
        """Build the call that adds the host, with one driver for both monitoring and VMs."""
        name = self.values["NAME"]
        driver = self.values["DRIVER"]
        return ApiCall("one.host.allocate", name, driver, driver, self.number("CLUSTER"))


def cluster_field(form: Form) -> Field:
    """Build the field that selects a cluster, which only administrators must fill in.

    Without an answer, the API uses the default cluster, which needs no right on that cluster.
    """
    options = options_of(form.viewer, "one.clusterpool.info")
    is_admin = form.viewer.caller.is_admin
    return Field(
        "CLUSTER",
        "Cluster",
        default="0" if is_admin else "",
        is_required=is_admin,
        options=options,
        supplies=("cluster_id",),
    )


class Enable(Form):
    NAME = "host-enable"
    TITLE = "Enable"

    def call(self) -> ApiCall:
        """Build the call that enables the host."""
        return ApiCall("one.host.status", self.id, _ENABLE)


class Disable(Form):
    NAME = "host-disable"
    TITLE = "Disable"

    def call(self) -> ApiCall:
        """Build the call that disables the host."""
        return ApiCall("one.host.status", self.id, _DISABLE)


class Check(Form):
    NAME = "host-check"
    TITLE = "Check"

    def call(self) -> ApiCall:
        """Build the ``one.host.check`` call, which checks the host for problems immediately."""
        return ApiCall("one.host.check", self.id)

    async def follow_up(self, answer: int, send: Send) -> list[str]:  # noqa: ARG002
        """Return notes that count the problems and name the skipped tests; none if all passed."""
        host = self.viewer.call().load(Host, self.id)
        if not host.target or host.target.driver == DUMMY:
            return [f"Nothing was checked, because its hypervisor is {host.vm_mad}."]
        if not isinstance(self.viewer.last_answer, str):  # A receipt keeps only an ID.
            return ["The report was lost. Check again to see whether any test is skipped."]
        report = parse(self.viewer.last_answer)
        count = len(report.findall("FINDINGS/FINDING"))
        summary = f"{count or 'No'} {'problem' if count == 1 else 'problems'} found."
        skipped = [
            wording.sentence(messages.plain(f"Not checked: {entry.text}"))
            for entry in report.iterfind("SKIPPED/TEXT")
        ]
        return [summary, *skipped] if count or skipped else []


class Flush(Form):
    NAME = "host-flush"
    TITLE = "Flush for maintenance"
    WARNING = "This disables the host, and moves its VMs to other hosts until you enable it again."

    def call(self) -> ApiCall:
        """Build the call that puts the host into maintenance."""
        return ApiCall("one.host.flush", self.id)

    async def forecast(self, call: ApiCall) -> list[str]:  # noqa: ARG002
        """Return notes on the VMs that the scheduler could not move off the host."""
        return await flushes.forecast(self.viewer, self.id)


class EndMaintenance(Form):
    NAME = "host-maintenance-end"
    TITLE = "Enable"
    EDITS = False

    def fields(self) -> Iterator[Field]:
        """Ask whether the VMs that have left should return."""
        hint = "Either way, the maintenance ends, and no more VMs leave the host."
        yield Field("BRING_BACK", "Bring its VMs back", types.BOOLEAN, "YES", hint)

    def call(self) -> ApiCall:
        """Build the call that enables the host."""
        return ApiCall("one.host.status", self.id, _ENABLE, self.flag("BRING_BACK"))


class Fenced(Form):
    NAME = "host-fenced"
    TITLE = "Confirm fencing"
    WARNING = (
        "Confirm only if you know that this host is powered off. Its VMs may restart elsewhere: if"
        " it still runs, both copies write to the same disks."
    )

    def call(self) -> ApiCall:
        """Build the call that confirms that the host is powered off."""
        return ApiCall("one.host.fenced", self.id)


class Transfer(Form):
    NAME = "zone-transfer"
    TITLE = "Make leader"
    REHEARSES = False
    ID_OF = "server"

    def call(self) -> ApiCall:
        """Build the call that transfers leadership to the server ``id``."""
        return ApiCall("one.zone.transferleader", self.viewer.services.zone_id, self.id)

    def notes(self) -> list[str]:
        """Return notes on the pause of writes, and on any impairments of the new leader."""
        notes = ["Changes pause for a moment while the leadership moves."]
        zone = self.viewer.document("one.zone.fitness", self.viewer.services.zone_id)
        for server in zone.iterfind(f"SERVER_POOL/SERVER[ID='{self.id}'][STATE='impaired']"):
            name = server.findtext("NAME")
            notes += [f"{name} {detail.text}." for detail in server.iterfind("IMPAIRMENT/DETAIL")]
            if zone.findtext("AUTO_TRANSFER") == "1" and not server.findtext("DESPITE"):
                notes.append("It will hand over again if another server is fitter.")
        return notes


class Release(Form):
    NAME = "zone-release"
    TITLE = "Release"
    REHEARSES = False
    ID_OF = "server"

    def call(self) -> ApiCall:
        """Build the call that unpins the leader, so that automatic transfers apply again."""
        return ApiCall("one.zone.releaseleader", self.viewer.services.zone_id)

    def notes(self) -> list[str]:
        """Return a note that the unpinned leader will transfer leadership if it is impaired."""
        return ["The server is no longer kept. If it is impaired, it hands over to a fitter one."]
