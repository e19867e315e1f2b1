"""A bucket in the orders of marketplaces and backups, and signed URLs of its objects."""

from __future__ import annotations

import hashlib
import hmac
from collections.abc import Mapping
from datetime import datetime, timezone
from typing import TypedDict
from urllib.parse import quote, urlsplit

_DEFAULT_PORTS = {"http": ":80", "https": ":443"}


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


def signed_url(
    bucket: Bucket,
    method: str,
    key: str = "",
    query: Mapping[str, str] | None = None,
    *,
    now: float,
    seconds: int = 900,
) -> str:
    """Return a presigned S3 URL (Signature Version 4) for one HTTP ``method`` on the object
    ``key``.

    Without ``key``, it is for the bucket itself. It is valid for ``seconds`` from the Unix time
    ``now``.
    """
    parts = urlsplit(bucket["url"])
    host = parts.netloc.lower().removesuffix(_DEFAULT_PORTS[parts.scheme])
    path = f"{parts.path}/{quote(key)}" if key else parts.path or "/"
    moment = f"{datetime.fromtimestamp(now, timezone.utc):%Y%m%dT%H%M%SZ}"
    scope = (moment[:8], bucket["region"], "s3", "aws4_request")
    fields = {
        **(query or {}),
        "X-Amz-Algorithm": "AWS4-HMAC-SHA256",
        "X-Amz-Credential": "/".join((bucket["access_key"], *scope)),
        "X-Amz-Date": moment,
        "X-Amz-Expires": str(seconds),
        "X-Amz-SignedHeaders": "host",
    }
    text = "&".join(f"{name}={quote(fields[name], safe='')}" for name in sorted(fields))
    request = f"{method}\n{path}\n{text}\nhost:{host}\n\nhost\nUNSIGNED-PAYLOAD"
    digest = hashlib.sha256(request.encode()).hexdigest()
    signature = f"AWS4{bucket['secret_key']}".encode()
    for step in (*scope, f"AWS4-HMAC-SHA256\n{moment}\n{'/'.join(scope)}\n{digest}"):
        signature = hmac.digest(signature, step.encode(), "sha256")
    return f"{parts.scheme}://{host}{path}?{text}&X-Amz-Signature={signature.hex()}"
