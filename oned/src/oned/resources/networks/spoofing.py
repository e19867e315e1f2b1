"""Decides which spoofing filters the NICs of a network get."""

from oned.model.common.former_defaults import FormerDefault
from oned.resources.networks import updates
from oned.resources.networks.model import Network

SPOOFING = FormerDefault(
    "SPOOFING",
    Network,
    "Its guests may use each other's MAC and IP addresses.",
    lambda call, network: bool(updates.vms_of(call, network)),
)
