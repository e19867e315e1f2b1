"""The agent's exceptions. Their messages are shown to users, so they contain no secrets."""


class AgentError(Exception):
    """The base class. If the agent does not handle one, the leader gets no result and retries."""


class Stale(AgentError):
    """The host refuses this leader, for example for a newer one or for another zone."""


class TakenOver(Stale):
    """The host obeys a restored copy of this leader's zone, with this history ID and URL."""

    def __init__(self, message: str, history: str, endpoint: str) -> None:
        super().__init__(message)
        self.history = history
        self.endpoint = endpoint


class Failed(AgentError):
    """A step failed, and repeating it would not help."""


class NotInstalled(Failed):
    """The host lacks a program."""


class NotMounted(Failed):
    """A shared datastore's directory is on the host's own disk."""


class Unavailable(AgentError):
    """libvirt or another host did not answer. The step may have taken effect or not."""


class Stalled(Unavailable):
    """Reading a directory has timed out, probably because its mount hangs."""


class Uncertain(AgentError):
    """Neither the journal nor an inspection tells whether the order was carried out."""


class Superseded(AgentError):
    """The host has received a later order for the same VM or image, which cancels this one."""
