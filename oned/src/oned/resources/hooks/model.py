"""The stored form of a hook."""

from dataclasses import dataclass
from typing import ClassVar

from oned.model.access.acl import ObjectType
from oned.model.common import checks
from oned.model.pools.elements import ID, LOCK, NAME, TEMPLATE, text
from oned.model.pools.objects import Kind, PoolObject

API = "api"
STATE = "state"


@dataclass(slots=True, kw_only=True)
class Hook(PoolObject):
    """A command that runs after an API call or a change of state. It belongs to oneadmin."""

    KIND: ClassVar[Kind] = Kind(
        type=ObjectType.HOOK,
        root="HOOK",
        elements=(ID, NAME, text("type"), LOCK, TEMPLATE),
        taken_by="Hook",
        shared=False,
    )

    type: str

    @property
    def trigger(self) -> str:
        """The event that runs the hook: a method's name, or ``RESOURCE/STATE/LCM_STATE``.

        It is empty for a read-only hook, which therefore never runs.
        """
        get = self.template.get
        if self.read_only:
            return ""
        if self.type == API:
            return get("CALL")
        return f"{get('RESOURCE')}/{get('STATE')}/{get('LCM_STATE')}"

    @property
    def program(self) -> str:
        """The first word of COMMAND: a path, or the name of a script."""
        return program_of(self.template.get("COMMAND"))

    @property
    def is_remote(self) -> bool:
        """Whether the command runs on the host that the event concerns, instead of on the
        leader.
        """
        return checks.is_yes(self.template, "REMOTE")


def program_of(command: str) -> str:
    """Return the first word of a hook's COMMAND."""
    return "".join(command.split(maxsplit=1)[:1])
