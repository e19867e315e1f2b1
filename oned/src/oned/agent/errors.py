"""The agent's exceptions. Their messages are shown to users, so they contain no secrets."""


class AgentError(Exception):
    """The base class. If the agent does not handle one, the leader gets no result and retries."""


class Stale(AgentError):
    """The host refuses this leader, for example for a newer one or for another zone."""


class Failed(AgentError):
    """A step failed, and repeating it would not help."""


class Unavailable(AgentError):
    """libvirt or another host did not answer. The step may have taken effect or not."""


class Stalled(Unavailable):
    """Reading a directory has timed out, probably because its mount hangs."""


class Uncertain(AgentError):
    """Neither the journal nor an inspection tells whether the order was carried out."""


class Superseded(AgentError):
    """The host has received a later order for the same VM or image, which cancels this one."""
