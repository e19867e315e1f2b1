"""Where a zone reports its problems: a part of a OneZone's spec."""

from typing import Annotated

from pydantic import Field

from onezone_operator.models.base import ATOMIC, Model, SecretReference

_Port = Annotated[int, Field(ge=1, le=65535)]


class Notifications(Model):
    """The receivers to which the zone reports its problems, by mail, chat or webhook."""

    secret_ref: SecretReference | None = None
    """Secret with a receiver's URL in each key. The key heartbeat has a URL that the zone requests
    once a minute. A change restarts nothing. allowed.secrets must list it."""

    ports: Annotated[list[_Port], Field(max_length=32, json_schema_extra=ATOMIC)] = Field(
        default_factory=lambda: [25, 465, 587]
    )
    """TCP ports of receivers that spec.networkPolicy lets the servers reach at any address, in
    addition to 443. By default, the mail ports 25, 465 and 587."""
