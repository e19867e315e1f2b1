"""Lists and deletes the objects of a restic repository in S3, where restic has no command."""

from __future__ import annotations

import asyncio
import ssl
import time
from collections.abc import Mapping
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from urllib.parse import urlsplit

from oned.agent.errors import Failed, Unavailable
from oned.agent.formats import s3
from oned.agent.protocol.bucket import signed_url
from oned.agent.protocol.disks import MB
from oned.agent.protocol.repositories import ObjectStore
from oned.agent.trust import client_context

_SILENCE_SECONDS = 30
_KEYS_MAX = 100
_PAGES_MAX = 1000


async def names(store: ObjectStore, prefix: str) -> list[str]:
    """Return the keys of the first ``_KEYS_MAX`` objects below ``prefix``, sorted and without
    the prefix.
    """
    answer = await _list(store, {"prefix": prefix, "max-keys": str(_KEYS_MAX)})
    return [key.removeprefix(prefix) for key in s3.values(answer, "Key")]


async def directories(store: ObjectStore) -> list[str]:
    """List the top directories of a bucket."""
    query = {"delimiter": "/"}
    prefixes = list[str]()
    for _ in range(_PAGES_MAX):
        answer = await _list(store, query)
        prefixes += filter(None, s3.values(answer, "Prefix"))
        if not (token := "".join(s3.values(answer, "NextContinuationToken"))):
            return [prefix.rstrip("/") for prefix in prefixes]
        query["continuation-token"] = token
    raise Failed(f"The bucket's listing has more than {_PAGES_MAX} pages")


async def _list(store: ObjectStore, query: Mapping[str, str]) -> bytes:
    """Request one page of a bucket's listing, and return the XML of the response."""
    answer = await asyncio.to_thread(_request, store, "GET", "", {"list-type": "2", **query})
    if b"<ListBucketResult" not in answer:
        raise Failed("RESTIC_S3_ENDPOINT does not answer like S3")
    return answer


async def delete(store: ObjectStore, key: str) -> None:
    await asyncio.to_thread(_request, store, "DELETE", key, {})


def _request(store: ObjectStore, method: str, key: str, query: Mapping[str, str]) -> bytes:
    """Send a signed, blocking request to S3, and return up to 1 MB of the response's body.

    Raises ``Unavailable`` for a transient error, and ``Failed`` for any other.
    """
    url = urlsplit(signed_url(store["bucket"], method, key, query, now=time.time()))
    connection = (
        HTTPSConnection(url.netloc, timeout=_SILENCE_SECONDS, context=_trust(store))
        if url.scheme == "https"
        else HTTPConnection(url.netloc, timeout=_SILENCE_SECONDS)
    )
    try:
        connection.request(method, f"{url.path}?{url.query}")
        response = connection.getresponse()
        answer = response.read(MB)
    except ssl.SSLCertVerificationError as error:
        raise Failed(f"{url.netloc}: {error.verify_message}. See RESTIC_S3_CACERT") from None
    except OSError as error:
        raise Unavailable(f"Cannot reach {url.netloc}: {error}") from None
    except HTTPException as error:  # These quote the URL, or whatever has answered.
        raise Unavailable(f"Cannot reach {url.netloc}: {type(error).__name__}") from None
    finally:
        connection.close()
    if response.status >= 300:  # noqa: PLR2004
        kind = Unavailable if response.status in s3.TRANSIENT else Failed
        raise kind(f"S3 answered {response.status} {s3.error_code(answer)}".rstrip())
    return answer


def _trust(store: ObjectStore) -> ssl.SSLContext:
    """Return a TLS context with the store's CA and its setting for verification."""
    try:
        context = client_context(cafile=store["authority"] or None)
    except OSError as error:
        raise Failed(f"Cannot read RESTIC_S3_CACERT: {error.strerror}") from None
    if not store["verifies"]:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    return context
