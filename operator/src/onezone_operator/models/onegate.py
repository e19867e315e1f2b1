"""OneGate: a part of a OneZone's spec."""

from typing import Annotated

from pydantic import Field

from onezone_operator.models.base import Model


class OneGate(Model):
    """The API through which a guest reads and updates its own VM."""

    endpoint: Annotated[str, Field(max_length=255, pattern=r"^https?://[-A-Za-z0-9._:/\[\]]+$")]
    """The URL that guests call. It must reach port 5030 of the zone's Service."""

    node_port: Annotated[int, Field(ge=1, le=65535)] | None = None
    """A fixed node port, unless spec.endpoint.type is ClusterIP."""
