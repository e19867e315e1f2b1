"""Works out which inbound traffic reaches the NICs of a VM or template.

A NIC passes whatever any rule of any of its security groups allows. It passes everything if its
network does not filter traffic. An *open NIC* is one that all traffic from anywhere reaches.
"""

from collections.abc import Mapping
from contextlib import suppress

from oned.console.names import Names
from oned.console.viewer import Viewer
from oned.console.views import summaries
from oned.console.views.base import Json
from oned.model.access.permissions import Right
from oned.model.calls.failures import Failure
from oned.model.common import checks, references
from oned.resources.networks import filtering, groups, links
from oned.resources.networks.filtering import GROUPS
from oned.resources.networks.model import Network
from oned.resources.secgroups.model import DEFAULT, OWN_GROUP, SecurityGroup
from oned.resources.templates.vm_templates import VmTemplate
from oned.resources.vms import attributes
from oned.resources.vms.attributes.security import INHERITED
from oned.resources.vms.capacity.dedicated import pci
from oned.resources.vms.model import Vm
from oned.template import Vector, types
from oned.transactions.fair_scheduling import pause

type _Nic = Mapping[str, str]

_RULES_SHOWN = 8
_EVERYTHING = "All traffic from anywhere"
_FROM_PEERS = "All traffic from the VMs of its own group on this network"
_PROTOCOLS = {"ALL": "All traffic", "ICMPV6": "ICMPv6", "IPSEC": "IPsec"}


class Exposure:
    """Describes NICs for one user. It caches rules and rights, so use it for one request."""

    def __init__(self, viewer: Viewer) -> None:
        self._call = viewer.call()
        self._names = Names(viewer)
        self._phrases: dict[tuple[int, str], list[str]] = {}

    async def describe(self, subject: Vm | VmTemplate) -> list[Json]:
        """Return a row for each NIC: its ``network``, what it ``admits``, and ``is_open``."""
        is_vm = isinstance(subject, Vm)
        devices = subject.spec if isinstance(subject, Vm) else subject.template
        nics: list[_Nic] = []
        for given in devices.vectors("NIC")[: attributes.NICS_MAX]:
            if attributes.items("NIC", given):
                nics.append(given if isinstance(subject, Vm) else self._resolved(subject, given))
                await pause()
        network_ids = [types.Integer().read(nic.get("NETWORK_ID", ""), -1) for nic in nics]
        labels = self._names.labels("vnet", network_ids)
        rows: list[Json] = []
        for nic, network_id in zip(nics, network_ids, strict=True):
            admits, is_open = await self._inbound(nic, is_vm=is_vm)
            label = labels.get(network_id) or nic.get("NETWORK") or "A network"
            if len(nics) > 1:
                label += f" (NIC{nic.get('NIC_ID', len(rows))})"
            rows.append({"network": label, "admits": admits, "is_open": is_open})
        if any(map(pci.is_nic, devices.vectors("PCI"))):
            admits = ["All traffic: security groups do not apply to it"]
            rows.append({"network": "PCI device", "admits": admits, "is_open": True})
        return rows

    async def common_groups(self, vm: Vm) -> dict[int, str] | None:
        """Return the labels, by ID, of the security groups that all restricted NICs of a VM share.

        A NIC is restricted unless it has only default, or its groups allow everything in both
        directions. Returns None if no NIC is. Groups that the user may not use are left out, which
        only blocks more traffic.
        """
        restricted = []
        for nic in vm.spec.vectors("NIC"):
            ids = filtering.group_ids(nic)
            allowed = [await self._allowed(ids, direction) for direction in ("INBOUND", "OUTBOUND")]
            is_unrestricted = all(_EVERYTHING in phrases for phrases in allowed)
            if (ids or filtering.is_filtered(nic)) and not is_unrestricted and ids != {DEFAULT}:
                restricted.append(ids)
        if not restricted:
            return None
        return self._names.labels("secgroup", sorted(set.intersection(*restricted)))

    def _resolved(self, template: VmTemplate, given: Vector) -> _Nic:
        """Return a template's NIC with the driver and security groups that a VM could get.

        The groups of all address ranges count. If the network is unknown or hidden from the user,
        the result has no VN_MAD.
        """
        nic = {**(template.template.vector("NIC_DEFAULT") or {}), **given}
        nic.pop("VN_MAD", None)
        with suppress(Failure):
            oid = references.find_id(self._call, Network.KIND, nic, template.uid)
            network = self._call.load_authorized(Network, oid, Right.USE, lock=False)
            ids = own = filtering.group_ids(given if INHERITED in given else nic)
            if nic.get(INHERITED):
                ids |= filtering.group_ids({GROUPS: nic[INHERITED]})
            else:
                parts = [part.id for part in network.ranges] or [-1]
                ids = own.union(*(groups.inherited(self._call, network, it, own) for it in parts))
            return links.of(network, -1) | {"NETWORK_ID": str(oid), GROUPS: filtering.listed(ids)}
        return nic

    async def _inbound(self, nic: _Nic, *, is_vm: bool) -> tuple[list[str], bool]:
        """Return phrases for the traffic that reaches a NIC, and whether the NIC is open.

        For a template, only groups that the user may see are read. For a VM all are, since
        ``one.vm.info`` shows their rules too.
        """
        if "VN_MAD" not in nic:
            return ["Unknown: it depends on the network that the VM gets"], False
        if not filtering.is_filtered(nic):
            return ["All traffic: this network ignores security groups"], True
        ids = filtering.group_ids(nic)
        readable = {oid for oid in ids if is_vm or self._names.of("secgroup", oid)}
        phrases = await self._allowed(readable, "INBOUND")
        if _EVERYTHING in phrases:
            return [_EVERYTHING], True
        if others := phrases[_RULES_SHOWN:]:
            phrases[_RULES_SHOWN:] = [f"And {len(others)} more"]
        if readable != ids:
            phrases.append("Unknown: a security group is missing, or hidden from you")
        return phrases or ["Nothing"], False

    async def _allowed(self, group_ids: set[int], direction: str) -> list[str]:
        """Return a phrase for each distinct rule of these groups in this ``direction``."""
        phrases = []
        for oid in sorted(group_ids):
            if (oid, direction) not in self._phrases:
                group = self._call.peek(SecurityGroup, oid)
                rules = map(summaries.rule_row, group.template.vectors("RULE") if group else ())
                self._phrases[oid, direction] = [
                    self._phrase(rule) for rule in rules if rule["rule_type"] == direction
                ]
                if group and direction == "INBOUND" and checks.is_yes(group.template, OWN_GROUP):
                    self._phrases[oid, direction].append(_FROM_PEERS)
                await pause()
            phrases += self._phrases[oid, direction]
        return list(dict.fromkeys(phrases))

    def _phrase(self, rule: Json) -> str:
        """Put a rule's row into words, such as "TCP 22 from anywhere"."""
        source = rule["addresses"] or "anywhere"
        if (network_id := types.Integer().read(rule["network_id"], None)) is not None:
            source = self._names.of("vnet", network_id) or "another network"
        ports = f"type {rule['icmp_type']}" if rule["icmp_type"] else rule["range"]
        traffic = f"{_PROTOCOLS.get(rule['protocol'], rule['protocol'])} {ports}".strip()
        return f"{traffic} from {source}"


def ignored_groups(vm: Vm, stored: Vm | None) -> str:
    """Return a warning if a NIC has newly chosen security groups that may not apply, or else "".

    ``stored`` is the VM before the change, or None if it is new.
    """
    former_nics = stored.spec.vectors("NIC") if stored else []
    former = {(nic.get("NIC_ID"), nic.get(GROUPS)) for nic in former_nics}
    for nic in vm.spec.vectors("NIC"):
        is_chosen = INHERITED in nic or filtering.group_ids(nic) - {DEFAULT}
        if not is_chosen or (nic.get("NIC_ID"), nic.get(GROUPS)) in former:
            continue
        if "VN_MAD" not in nic:
            return "The VM cannot start if it gets a network that does not filter traffic."
        if not filtering.is_filtered(nic):
            network = nic.get("NETWORK", "of this NIC")
            return f"The network {network} ignores security groups, so the VM will be open."
    return ""
