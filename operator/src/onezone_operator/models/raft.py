"""Consensus settings: a part of a OneZone's spec."""

from typing import Annotated

from pydantic import ConfigDict, Field

from onezone_operator.models.base import (
    Model,
    rules,
)


class RaftSettings(Model):
    """Raft timeouts, log retention and automatic transfers: the RAFT attributes of oned.conf."""

    model_config = ConfigDict(
        json_schema_extra=rules(
            (
                "self.electionTimeoutMs >= 3 * self.heartbeatMs",
                (
                    "raft.electionTimeoutMs must be at least three times raft.heartbeatMs: "
                    "one lost heartbeat must not start an election"
                ),
            )
        )
    )

    election_timeout_ms: Annotated[int, Field(ge=300, le=60000)] = 1000
    """Milliseconds without a heartbeat after which a follower stands for election."""

    heartbeat_ms: Annotated[int, Field(ge=50, le=10000)] = 150
    """Milliseconds between two heartbeats of the leader."""

    rpc_timeout_ms: Annotated[int, Field(ge=100, le=60000)] = 1000
    """Timeout of one message to a peer, in milliseconds."""

    log_retention: Annotated[int, Field(ge=1000, le=10_000_000)] = 250_000
    """Entries kept in the log; a server that is further behind gets a snapshot."""

    log_purge_seconds: Annotated[int, Field(ge=1, le=86400)] = 60
    """Seconds between two purges of the log."""

    log_purge_limit: Annotated[int, Field(ge=100, le=10_000_000)] = 100_000
    """Entries that one purge deletes at most."""

    auto_transfer: bool = True
    """Whether an impaired leader hands over to a fitter server."""
