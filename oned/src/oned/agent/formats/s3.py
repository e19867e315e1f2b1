"""Signs requests to S3, and reads its answers. Hosts have no library for that."""

from __future__ import annotations

import hashlib
import hmac
import html
import re
from collections.abc import Mapping
from datetime import datetime, timezone
from urllib.parse import quote, urlsplit

from oned.agent.protocol.bucket import Bucket

TRANSIENT = (408, 429, 500, 502, 503, 504)
"""The statuses of requests that may succeed later."""

_DEFAULT_PORTS = {"http": ":80", "https": ":443"}


def signed_url(
    bucket: Bucket,
    method: str,
    key: str = "",
    query: Mapping[str, str] | None = None,
    *,
    now: float,
    seconds: int = 900,
) -> str:
    """A URL with Signature Version 4 in its query, which allows this request for ``seconds``."""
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


def values(answer: bytes, element: str) -> list[str]:
    """The texts of all elements with this name."""
    found = re.findall(f"<{element}>([^<]*)</{element}>", answer.decode(errors="replace"))
    return [html.unescape(text) for text in found]


def error_code(answer: bytes) -> str:
    """Such as ``NoSuchBucket``. The rest of an error may quote the access key."""
    return next((it for it in values(answer, "Code") if re.fullmatch(r"\w{1,64}", it)), "")
