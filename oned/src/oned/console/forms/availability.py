"""Console forms that make VMs survive their host: fence devices and restart policies."""

import re
from collections.abc import Iterator
from functools import cached_property

from oned.config.kinds import HA_POLICY
from oned.console.forms.base import ApiCall, Form
from oned.console.forms.fields import Field, Option, Refused, declared
from oned.console.forms.vm_base import VmForm
from oned.console.views import availability
from oned.console.views.objects import template_of
from oned.model.common import verbs
from oned.resources.reactions.fencing import forecast
from oned.resources.settings import ha_settings
from oned.resources.vms.ha import policy
from oned.resources.vms.model import Vm
from oned.template import Template, Vector
from oned.template.schema import Schema

_DEVICE = Schema(ha_settings.DEVICE)
_OPTION = re.compile(r"([A-Za-z][\w-]*)\s*=(.*)", re.ASCII)
_OPTIONS_CHARACTERS_MAX = 40_000
_KEPT = "Stored encrypted, and not shown. Leave this empty to keep it."
_LOSES_DATA = (
    "If its host fails, a VM with local disks starts again from its images, without the data that"
    " it has written."
)


class SetFencing(Form):
    NAME = "host-fencing"
    TITLE = "Set fencing"

    @cached_property
    def _template(self) -> Template:
        """The host's template. Raises ``Failure`` unless the user may see it."""
        return template_of(self.viewer.document("one.host.info", self.id))

    def fields(self) -> Iterator[Field]:
        """Ask for the fence device. Its stored address and password are never prefilled."""
        template = self._template
        is_new = not template.get("FENCE_AGENT")
        yield Field(
            "FENCE_AGENT",
            "Fence agent",
            declared(_DEVICE, "FENCE_AGENT"),
            template.get("FENCE_AGENT") or "fence_ipmilan",
            "The cluster's other hosts run it to power this one off, so install it there.",
            is_required=True,
            is_proposal=is_new,
        )
        has_address = bool(template.get("FENCE_IP"))
        yield Field(
            "FENCE_IP",
            "Address",
            declared(_DEVICE, "FENCE_IP"),
            hint=_KEPT if has_address else "Of this host's management controller",
            is_required=is_new and not has_address,
            is_proposal=True,
        )
        kind = declared(_DEVICE, "FENCE_USERNAME")
        yield Field("FENCE_USERNAME", "User", kind, template.get("FENCE_USERNAME"))
        kind = declared(_DEVICE, "FENCE_PASSWORD")
        hint = _KEPT if template.get("FENCE_PASSWORD") else ""
        yield Field("FENCE_PASSWORD", "Password", kind, hint=hint, control="password")
        options = (template.vector("FENCE_OPTIONS") or Vector()).items()
        lines = "\n".join(f"{name.lower()}={value}" for name, value in options)
        hint = "One on each line, from the agent's manual page. Most controllers need lanplus=1."
        yield Field("FENCE_OPTIONS", "Options", default=lines, hint=hint, control="lines")

    def call(self) -> ApiCall:
        """Build the call that stores the answers. An empty address or password is left as it is."""
        template = self.template("FENCE_AGENT", "FENCE_IP", "FENCE_PASSWORD")
        if "FENCE_USERNAME" in self.changed:
            template.add("FENCE_USERNAME", self.values["FENCE_USERNAME"])
        if "FENCE_OPTIONS" in self.changed:
            template.add("FENCE_OPTIONS", _parse_options(self.values["FENCE_OPTIONS"]) or "")
        return ApiCall("one.host.update", self.id, template.to_text(), verbs.APPEND)


def _parse_options(text: str) -> Vector:
    """Parse lines of ``name=value``. Raise ``Refused`` for other lines or repeated names."""
    if len(text) > _OPTIONS_CHARACTERS_MAX:
        raise Refused("FENCE_OPTIONS", "The options are too long")
    options = {}
    for line in filter(None, map(str.strip, text.splitlines())):
        if not (match := _OPTION.fullmatch(line)):
            raise Refused("FENCE_OPTIONS", "Write each option as name=value, on a line of its own")
        name = match[1].upper().replace("-", "_")
        if name in options:
            raise Refused("FENCE_OPTIONS", f"The option {name.lower()} is given twice")
        options[name] = match[2].strip()
    return Vector(options)


class RemoveFencing(Form):
    NAME = "host-fencing-remove"
    TITLE = "Remove fencing"
    WARNING = (
        "This deletes the fence device's settings and password. If the host fails, the zone cannot"
        " power it off to restart its VMs elsewhere."
    )

    def call(self) -> ApiCall:
        """Build the call that empties all attributes of the host's fence device."""
        text = "\n".join(f'{name} = ""' for name in ha_settings.DEVICE)
        return ApiCall("one.host.update", self.id, text, verbs.APPEND)


class _SetPolicy(Form):
    """The base of the forms that set the HA_POLICY of a VM or a cluster."""

    def _inherited(self) -> str:
        """Return the policy that applies if none is chosen, or "" if the user cannot know it."""
        raise NotImplementedError

    def _chosen(self) -> str:
        """Return the policy that would apply after the submit, or "" if it is unknown."""
        return self.values["HA_POLICY"] or self._inherited()

    def warning(self) -> str:
        """Return a warning if the chosen policy can discard data, and otherwise ""."""
        return _LOSES_DATA if self._chosen() == policy.RECREATE else ""

    def _field(self, template: Template, label: str, hint: str) -> Field:
        """Build the field for the policy in ``template``. ``label`` names the option for none."""
        inherited = Option("", label, availability.POLICIES.get(self._inherited(), ""))
        options = [inherited, *(Option(*pair) for pair in availability.POLICIES.items())]
        current = HA_POLICY.read(template.get("HA_POLICY"), "")
        return Field("HA_POLICY", "If the host fails", HA_POLICY, current, hint, options=options)

    def _update(self, method: str) -> ApiCall:
        """Build the call of an update method that stores the chosen policy."""
        return ApiCall(method, self.id, f'HA_POLICY = "{self.values["HA_POLICY"]}"', verbs.APPEND)


class SetVmPolicy(_SetPolicy, VmForm):
    NAME = "vm-ha-policy"
    TITLE = "Set restart policy"

    def fields(self) -> Iterator[Field]:
        """Ask for the VM's own policy."""
        hint = "A restart needs shared storage, and fencing for the host."
        yield self._field(self.vm.template, availability.INHERITED, hint)

    def _inherited(self) -> str:
        """Return the policy of the VM's cluster, or "" if the user cannot know it."""
        return forecast.inherited_policy(self.viewer.call(), self.vm)

    def notes(self) -> list[str]:
        """Return a note if the VM's files would keep the chosen policy from restarting it."""
        if self._chosen() in ("", policy.NONE):
            return []
        call = self.viewer.call()
        changed = call.load(Vm, self.id)
        changed.template.set("HA_POLICY", self.values["HA_POLICY"])
        reasons = forecast.known_outlook(call, changed).obstacles.values()
        return [f"{reason}, so it would still wait for that host." for reason in reasons]

    def call(self) -> ApiCall:
        return self._update("one.vm.update")


class SetClusterPolicy(_SetPolicy):
    NAME = "cluster-ha-policy"
    TITLE = "Set default policy"

    def fields(self) -> Iterator[Field]:
        """Ask for the cluster's policy."""
        template = template_of(self.viewer.document("one.cluster.info", self.id))
        hint = "For all VMs of the cluster that have no policy of their own"
        yield self._field(template, "The zone's default", hint)

    def _inherited(self) -> str:
        """Return the zone's policy to an administrator, and "" to others."""
        call = self.viewer.call()
        return call.config.ha.policy if call.caller.is_admin else ""

    def call(self) -> ApiCall:
        return self._update("one.cluster.update")
