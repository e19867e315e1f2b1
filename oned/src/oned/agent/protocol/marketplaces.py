"""The orders that put an image into a marketplace, and remove it from there."""

from __future__ import annotations

from typing import Literal, TypedDict

from oned.agent.protocol import Location
from oned.agent.protocol.bucket import Bucket

PRETENDED_MD5 = "0" * 32
"""The checksum of an app that the dummy driver has published, and that has no file."""


class Place(TypedDict, total=False):
    """An app's file: on a web server, or under ``key`` in a bucket."""

    file: Location
    bucket: Bucket
    key: str


class Publish(Place):
    """Copy an image of this host. The result's ``details`` have its ``md5``.

    An image that is not a file is first exported to the file ``staged``.
    """

    action: Literal["publish"]
    source: Location
    staged: str


class Unpublish(Place):
    """Delete an app's file, and what an unfinished copy left; done when it is missing."""

    action: Literal["unpublish"]
    staged: str
