"""Helpers of the console's forms that earlier releases exported."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from oned.console.forms.base import Form
from oned.model.access.permissions import Right
from oned.resources.networks import filtering, links
from oned.resources.networks.model import Network


def unfiltered(form: Form, nics: Iterable[Mapping[str, str]]) -> str:
    """Return a warning if a NIC's network may ignore the chosen security group; otherwise "".

    A NIC without a NETWORK_ID cannot be checked, and gets a general warning.
    """
    for nic in nics if form.values["SECURITY_GROUP"] else ():
        if not nic.get("NETWORK_ID", "").isdecimal():
            return "The group has no effect if the VM gets a network that does not filter traffic."
        oid = int(nic["NETWORK_ID"])
        call = form.viewer.call()
        network = call.load_authorized(Network, oid, Right.USE, lock=False)
        if not filtering.is_filtered(links.of(network, -1)):
            return f"The network {network.name} ignores security groups, so the VM will be open."
    return ""
