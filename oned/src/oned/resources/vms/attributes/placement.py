"""Ranks, VM groups, and NICs whose network the scheduler chooses."""

from oned.resources.vms.attributes.topic import Topic
from oned.template.ranks import RANK
from oned.template.types import TEXT, Choice, Integer, bare, is_off

_RANKS = ("SCHED_RANK", "SCHED_DS_RANK", "RANK")


class _NetworkMode(Choice):
    """NO stands for manual."""

    def parse(self, text: str) -> str:
        """Return the chosen NETWORK_MODE, or "NO" for a value that means "off"."""
        return "NO" if is_off(text) else super().parse(text)

    def fallback(self, text: str) -> str | None:
        """Return "" to ignore an unknown mode, or None to refuse a known but unsupported one.

        As in OpenNebula, an unknown word means manual.
        """
        return None if bare(text).lower() in self.later else ""


TOPIC = Topic(
    devices={
        "NIC": {"NETWORK_MODE": _NetworkMode("manual", "auto", later=("dummy",))},
        "VMGROUP": {
            **dict.fromkeys(("VMGROUP_ID", "VMGROUP_UID"), Integer(0)),
            **dict.fromkeys(("VMGROUP_NAME", "VMGROUP_UNAME", "ROLE"), TEXT),
        },
    },
    others=dict.fromkeys(_RANKS, RANK),
)
