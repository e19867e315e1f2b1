"""Reads and validates the rules of a VM group.

Each VM of the group has a role. A rule's ``kind`` is AFFINED (the roles' VMs share a host) or
ANTI_AFFINED (they use different hosts).
"""

from oned.model.calls.failures import internal_error
from oned.resources.vmgroups.model import VmGroup
from oned.template import types
from oned.template.schema import Repeated, Schema

AFFINED, ANTI_AFFINED = KINDS = ("AFFINED", "ANTI_AFFINED")
ROLES_MAX = 32
RULES_MAX = 64

_POLICY = types.Choice("NONE", *KINDS)
_HOSTS = types.ListOf(types.Integer(0))

ROLE = Schema(
    {
        "NAME": types.Pattern(r"[^,\r\n]{1,128}", "up to 128 characters without a comma"),
        "POLICY": _POLICY,
        "HOST_AFFINED": _HOSTS,
        "HOST_ANTI_AFFINED": _HOSTS,
    },
    guarded=("POLICY", "HOST_AFFINED", "HOST_ANTI_AFFINED"),
)
GROUP = Schema(
    {"ROLE": Repeated(ROLE, ROLES_MAX), **dict.fromkeys(KINDS, Repeated(types.TEXT, RULES_MAX))},
    guarded=KINDS,
)


class Rules:
    """The rules of a group, by the name of each role. Contradictory ones raise a ``Failure``.

    Attributes:
        together: the roles whose VMs must share its host. Overlapping rules are merged.
        apart: the roles whose VMs must not.
    """

    def __init__(self, group: VmGroup) -> None:
        """Compute which roles must share a host or stay apart. Refuse invalid rules."""
        self._roles = {role["NAME"]: role for role in group.roles}
        self.together = self._by_policy(AFFINED)
        self.apart = self._by_policy(ANTI_AFFINED)
        for rule in self._read(group, AFFINED):
            merged = rule.union(*(self.together[name] for name in rule))
            self.together.update(dict.fromkeys(merged, merged))
        for rule in self._read(group, ANTI_AFFINED):
            for name in rule:
                self.apart[name] |= rule - {name}
        for name in self._roles:
            self._check(name)

    def hosts(self, role: str, kind: str) -> frozenset[int]:
        """Return the host IDs in a role's HOST_AFFINED or HOST_ANTI_AFFINED, as ``kind``
        selects.
        """
        return frozenset(_HOSTS.parse(self._roles[role].get(f"HOST_{kind}", "")))

    def _by_policy(self, kind: str) -> dict[str, set[str]]:
        """Return the rules that roles have with themselves, from their POLICY attribute.

        Each role's name maps to ``{name}`` if its POLICY is ``kind``, and otherwise to an empty
        set.
        """
        return {
            name: {name} if _POLICY.canonical(role.get("POLICY", "")) == kind else set()
            for name, role in self._roles.items()
        }

    def _read(self, group: VmGroup, kind: str) -> list[set[str]]:
        """Return the role names of each rule of ``kind``.

        Refuse unknown roles and repeated rules.
        """
        rules: list[set[str]] = []
        for text in map(str, group.template.values(kind)):
            names = {name.strip() for name in text.split(",")} - {""}
            if not names <= self._roles.keys():
                raise internal_error(
                    f"Some roles used in {kind} attribute ({text[:200]}) are not defined"
                )
            if names and names in rules:
                raise internal_error(f"Duplicated {kind} rule ({text[:200]}) detected.")
            rules.append(names)
        return rules

    def _check(self, name: str) -> None:
        """Refuse rules that make a role both share and avoid the host of some role."""
        both = self.together[name] & self.apart[name]
        if name in both:
            raise internal_error(
                f"Role {name} is in an AFFINED rule but the role policy is ANTI_AFFINED"
            )
        if both:
            names = " ".join(sorted({name, *both}))
            raise internal_error(f"Roles defined in AFFINED and ANTI_AFFINED rules: {names}")
