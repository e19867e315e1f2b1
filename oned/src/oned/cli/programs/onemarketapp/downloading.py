"""Downloads the file of a marketplace app to the client's machine."""

import os
import tempfile
import time
import urllib.request as urllib
from http.client import HTTPException
from pathlib import Path

lazy from lxml.etree import _Element

from oned.agent.errors import Failed
from oned.agent.protocol.bucket import signed_url
from oned.agent.transfers.unpacking.readers import Meter
from oned.agent.trust import system_context
from oned.cli.declare.values import number
from oned.cli.programs.onemarketapp import STATE, TYPE
from oned.cli.toolkit.resource import CommandError
from oned.resources.markets import attributes
from oned.template import Template
lazy from oned.cli.toolkit.session import Session

_SILENCE_SECONDS = 60


def download(session: Session, oid: int, path: str) -> None:
    """Download the file of the image app ``oid`` to ``path``, or raise ``CommandError``.

    The file appears only when it is complete and verified. An existing ``path`` is refused.
    """
    app = session.document("one.marketapp.info", oid)
    target = Path(path)
    if TYPE(app) != "IMAGE" or STATE(app) != "rdy":
        raise CommandError(f"App {oid} has no file: it must be an image, and READY.")
    if os.path.lexists(target):
        raise CommandError(f"{path} exists. Name a new file.")
    url = _url(session, app)
    digests = {"md5": app.findtext("MD5"), "sha256": app.findtext("TEMPLATE/SHA256")}
    checksums = {name: digest.lower() for name, digest in digests.items() if digest}
    try:
        with tempfile.TemporaryDirectory(prefix=".download-", dir=target.parent) as directory:
            _save(url, partial := Path(directory) / "app", checksums)
            partial.rename(target)
    except Failed as error:
        raise CommandError(str(error)) from None
    except OSError as error:
        reason = error.strerror or getattr(error, "reason", type(error).__name__)
        raise CommandError(f"Cannot download app {oid} to {path}: {reason}") from None
    except (HTTPException, ValueError) as error:  # These may quote a signed URL.
        raise CommandError(f"Cannot download app {oid}: {type(error).__name__}") from None


def _save(url: str, path: Path, checksums: dict[str, str]) -> None:
    """Download ``url`` to ``path``, and verify its length and its ``checksums`` (by algorithm)."""
    with (
        urllib.urlopen(url, timeout=_SILENCE_SECONDS, context=system_context()) as response,  # noqa: S310
        path.open("wb") as file,
    ):
        size = response.length
        meter = Meter(response, lambda _count: None, checksums)
        while chunk := meter.read(1 << 20):
            file.write(chunk)
        meter.verify(size)


def _url(session: Session, app: _Element) -> str:
    """Return the app's download URL: its SOURCE, or for S3 a URL signed with the market's keys.

    Raises:
        CommandError: SOURCE is neither HTTP nor S3, or the user may not see the keys.
    """
    source = app.findtext("SOURCE", "")
    if source.startswith(("http://", "https://")):
        return source
    if not source.startswith("s3://"):
        raise CommandError("The app's SOURCE is no HTTP or S3 URL.")
    market = session.document("one.market.info", number(app, "MARKETPLACE_ID"))
    template = Template()
    for attribute in market.iterfind("TEMPLATE/*"):
        template.set(str(attribute.tag), attribute.text or "")
    if not all(map(template.get, attributes.KEYS)):
        raise CommandError(
            "Only the oneadmin group has the keys to download from an s3 marketplace."
            " To use the app here: onemarketapp export"
        )
    name, _, key = source.removeprefix("s3://").partition("/")
    return signed_url(attributes.bucket(template, name), "GET", key, now=time.time())
