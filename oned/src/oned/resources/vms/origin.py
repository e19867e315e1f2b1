"""The template from which a new VM is created, and the warnings that its creation collects."""

from dataclasses import dataclass, field

from oned.template import Template

_WARNINGS_MAX = 64


@dataclass(frozen=True)
class Origin:
    """The stored part of a new VM's input, which may have been stored with fewer checks.

    Attributes:
        template: the VM template, without extra attributes. Empty for ``one.vm.allocate``.
        warnings: about values that are accepted but do not apply as written.
        is_trusted: an administrator wrote the privileged values of the VM template.
        is_offer: the administrators agree to the prices of the VM template: see ``pricing``.
        extra: the names of the extra attributes.
        fixed: attributes of TEMPLATE that only the server sets, such as VROUTER_ID.
    """

    template: Template = field(default_factory=Template)
    warnings: list[str] = field(default_factory=list)
    is_trusted: bool = False
    is_offer: bool = False
    extra: frozenset[str] = frozenset()
    fixed: dict[str, str] = field(default_factory=dict)

    def log_lines(self) -> list[str]:
        """Return the warnings for the VM's log, without duplicates and limited in number."""
        lines = list(dict.fromkeys(self.warnings))
        if rest := lines[_WARNINGS_MAX:]:
            return [*lines[:_WARNINGS_MAX], f"The template has {len(rest)} more faults"]
        return lines
