"""The Raft core's own exceptions, so that it imports nothing from the rest of the daemon."""


class RaftError(Exception):
    """The core refused an input, and changed nothing."""


class NotLeading(RaftError):
    """This server is not the leader, or is transferring leadership."""


class ChangePending(RaftError):
    """A configuration change must wait for the previous one, and for the term's no-op."""


class UnsafeChange(RaftError):
    """A configuration may differ from the previous one by at most one voter."""
