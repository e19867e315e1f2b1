"""The observed state of the Lease that elects the active replica of the operator."""

from dataclasses import dataclass

LEASE_SECONDS = 15.0
"""A Lease that is not renewed for this long may be taken over."""


@dataclass(frozen=True, slots=True)
class LeaseFacts:
    """The Lease as it was read.

    Attributes:
        holder: the holder's identity; empty if the Lease was released.
        seconds: the duration that the holder declared.
        version: the resourceVersion, which changes with each renewal.
        transitions: how often the holder has changed.
    """

    holder: str
    seconds: float
    version: str
    transitions: int = 0
