"""Uploads or deletes an object in S3, in a process of its own that can be killed.

Every upload has parts. So an object is complete or absent, and once its unfinished uploads are
aborted, no request that is still on its way can create it.
"""

from __future__ import annotations

import base64
import hashlib
import html
import json
import os
import sys
import time
import urllib.request as urllib
from collections.abc import Mapping
from contextlib import suppress
from http.client import HTTPException
from typing import Any
from urllib.error import HTTPError

from oned.agent.errors import Failed
from oned.agent.formats import s3
from oned.agent.protocol.bucket import Bucket, signed_url
from oned.agent.protocol.disks import MB
from oned.agent.trust import system_context

_PARTS_MAX = 10_000
_PAUSES_SECONDS = (0.5, 1, 2, 4, 8)
"""Between the attempts of a request that may succeed later."""
_SILENCE_SECONDS = 120


class _Refused(Failed):
    """S3 answered with an error."""

    def __init__(self, status: int, code: str) -> None:
        """Build the error for an S3 response with this HTTP ``status`` and S3 error ``code``."""
        super().__init__(f"S3 answered {status} {code}".rstrip())
        self.status = status


class _NoRedirects(urllib.HTTPRedirectHandler):
    def redirect_request(self, *_arguments: Any, **_options: Any) -> None:
        """Follow no redirect, so that urllib raises ``HTTPError`` for it."""
        return


def main() -> None:
    """Read a JSON request from stdin, and upload its ``path``, or delete the object if that is "".

    The object's unfinished uploads are aborted first. On failure, exit with a message.
    """
    request = json.load(sys.stdin)
    target = _Object(request["bucket"], request["key"])
    try:
        target.abort_uploads()
        if request["path"]:
            target.upload(request["path"])
        else:
            target.delete()
    except Failed as error:
        sys.exit(str(error))
    except OSError as error:
        sys.exit(f"Cannot read the image: {error.strerror}")


class _Object:
    def __init__(self, bucket: Bucket, key: str) -> None:
        self._bucket = bucket
        self._key = key

    def abort_uploads(self) -> None:
        """Abort the object's unfinished multipart uploads.

        If S3 refuses to list them with status 403, 404 or 501, their parts are left to the bucket's
        lifecycle rules. Other errors raise ``Failed``.
        """
        try:
            _, answer = self._request("GET", {"uploads": "", "prefix": self._key}, key="")
        except _Refused as error:
            if error.status in (403, 404, 501):
                return
            raise
        for key, upload in zip(s3.values(answer, "Key"), s3.values(answer, "UploadId")):
            if key == self._key:
                self._delete({"uploadId": upload})

    def delete(self) -> None:
        """Delete the object, if it exists."""
        self._delete({})

    def upload(self, path: str) -> None:
        """Upload the file at ``path`` in parts. On failure, try to abort the upload, and raise."""
        _, answer = self._request("POST", {"uploads": ""}, b"")
        if not (ids := s3.values(answer, "UploadId")):
            raise Failed("The marketplace's ENDPOINT does not answer like S3")
        upload = {"uploadId": ids[0]}
        try:
            parts = "".join(self._send_parts(path, upload))
            body = f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>"
            self._complete(upload, body.encode())
        except (Failed, OSError):
            with suppress(Failed):
                self.abort_uploads()
            raise

    def _send_parts(self, path: str, upload: Mapping[str, str]) -> list[str]:
        """Upload the file's parts, and return a ``<Part>`` element for each, to complete the
        upload.
        """
        size = os.path.getsize(path)
        parts = []
        length = max(self._bucket["part_mb"] * MB, -(-size // _PARTS_MAX))
        with open(path, "rb") as file:
            for number in range(1, max(-(-size // length), 1) + 1):
                query = {**upload, "partNumber": str(number)}
                tag, _ = self._request("PUT", query, file.read(length))
                tag = html.escape(tag, quote=False)
                parts.append(f"<Part><PartNumber>{number}</PartNumber><ETag>{tag}</ETag></Part>")
        return parts

    def _complete(self, upload: Mapping[str, str], body: bytes) -> None:
        """Complete a multipart upload. An unknown upload counts as done if the object exists."""
        try:
            self._request("POST", upload, body)
        except _Refused as error:
            if error.status != 404:  # noqa: PLR2004
                raise
            self._request("HEAD", {})  # An earlier attempt succeeded, and its answer was lost.

    def _delete(self, query: Mapping[str, str]) -> None:
        """Send a DELETE request for the object, or the upload in ``query``, and ignore a 404."""
        try:
            self._request("DELETE", query)
        except _Refused as error:
            if error.status != 404:  # noqa: PLR2004
                raise

    def _request(
        self,
        method: str,
        query: Mapping[str, str],
        body: bytes | None = None,
        key: str | None = None,
    ) -> tuple[str, bytes]:
        """Send a signed request for the object, or for ``key``; return the response's ETag and
        body.

        Transient errors are retried. Raise ``Failed`` if they persist, and ``_Refused`` on other
        error responses.
        """
        headers = {"Content-Type": "application/octet-stream"}
        if method == "PUT":
            digest = hashlib.md5(body or b"", usedforsecurity=False).digest()
            headers["Content-MD5"] = base64.b64encode(digest).decode()
        key = self._key if key is None else key
        for pause in (*_PAUSES_SECONDS, 0):
            url = signed_url(self._bucket, method, key, query, now=time.time())
            try:
                return _send(urllib.Request(url, body, headers, method=method))  # noqa: S310
            except _Refused as error:
                if error.status not in s3.TRANSIENT:
                    raise
                problem = str(error)
            except OSError as error:
                problem = f"Cannot reach S3: {getattr(error, 'reason', error)}"
            except HTTPException as error:  # These quote the URL, or whatever has answered.
                problem = f"Cannot reach S3: {type(error).__name__}"
            time.sleep(pause)
        raise Failed(problem)


def _send(request: urllib.Request) -> tuple[str, bytes]:
    """Send a request once, and return the ETag and body. Raise ``_Refused`` on an S3 error."""
    opener = urllib.build_opener(_NoRedirects, urllib.HTTPSHandler(context=system_context()))
    try:
        with opener.open(request, timeout=_SILENCE_SECONDS) as response:
            answer = response.read(MB)
            if b"<Error>" in answer:  # A slow completion fails after its status was sent.
                raise _Refused(500, s3.error_code(answer))
            return response.headers.get("ETag", ""), answer
    except HTTPError as error:
        with error:
            raise _Refused(error.code, s3.error_code(error.read(MB))) from None
