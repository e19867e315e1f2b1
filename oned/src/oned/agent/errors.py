"""Why the agent stops. The texts reach users, so they contain no secrets."""


class AgentError(Exception):
    """One that leaves the agent means that there is no result: the leader has to ask again."""


class Stale(AgentError):
    """The host obeys a later leader, or another zone."""


class Failed(AgentError):
    """A step failed, and repeating it would not help."""


class Unavailable(AgentError):
    """libvirt or another host did not answer. The step may have taken effect or not."""


class Stalled(Unavailable):
    """A directory did not answer in time."""


class Uncertain(AgentError):
    """Neither the journal nor an inspection tells whether the order was carried out."""


class Superseded(AgentError):
    """The host has received a later order of the same subject."""
