"""Names a bucket in the orders of marketplaces and backups."""

from __future__ import annotations

from typing import TypedDict


class Bucket(TypedDict):
    """An S3 bucket. Its keys are encrypted in a stored order, and no host stores them.

    Attributes:
        url: an object's URL is this, a slash and its key.
        part_mb: the size of an upload's parts, unless the file needs larger ones.
    """

    url: str
    region: str
    access_key: str
    secret_key: str
    part_mb: int
