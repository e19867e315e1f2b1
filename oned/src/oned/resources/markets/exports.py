"""Exports a marketplace app: finds the file for a new image whose template has FROM_APP."""

import re
from typing import NamedTuple

from oned.agent.protocol import Origin, Reading
from oned.agent.protocol.bucket import Bucket
from oned.model.access.permissions import Right
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error, internal_error, referenced
from oned.model.common import checks
from oned.resources.markets import attributes, keys
from oned.resources.markets.model import S3, App, AppState, AppType, Marketplace
from oned.template import Template, types

FROM_APP = "FROM_APP"
APP_ID = types.Integer()
_OBJECT = re.compile(r"s3://(\w[\w.-]*)/(.+)", re.ASCII)


def file_name(call: Call, app: App, prefix: str) -> str:
    """Return a random name for a new app's file, which cannot be guessed or repeated."""
    return f"{prefix}-{app.oid}-{call.fresh[:32]}"


def object_of(app: App) -> tuple[str, str] | None:
    """Return the S3 bucket and object key in an app's SOURCE, or None if it is no S3 URL."""
    match = _OBJECT.fullmatch(app.source)
    return (match[1], match[2]) if match else None


class Export(NamedTuple):
    """An app that becomes an image. ``bucket`` and ``key`` are its place in S3, if it is there."""

    app: App
    is_exact: bool
    """Whether this zone has published it, and so knows the size and format of its disk."""
    bucket: Bucket | None = None
    key: str = ""

    def complete(self, origin: Origin) -> None:
        """Add the app's checksums to ``origin``, and disable unpacking for a known raw disk.

        So a raw disk's content cannot be mistaken for an archive.
        """
        reading = origin.setdefault("reading", Reading())
        sha256 = attributes.SHA256.read(self.app.template.get("SHA256"), "")
        for name, digest in (("md5", self.app.md5.lower()), ("sha256", sha256)):
            if digest:
                reading.setdefault("checksums", {})[name] = digest
        if self.is_exact and self.app.format == "raw":
            reading["verbatim"] = True

    def readable(self, call: Call, origin: Origin) -> Origin:
        """Return ``origin``, with a signed URL if the app is in S3. Never store the result."""
        if self.bucket is None:
            return origin
        return {**origin, "path": keys.signed_url(call, self.bucket, self.key)}

    def place(self) -> dict[str, object]:
        """Return the app's S3 ``bucket`` and ``key`` for the import action; {} if it is not in S3.

        ``keys.for_host`` turns them into a signed URL when the action is sent to a host.
        """
        return {"bucket": self.bucket, "key": self.key} if self.bucket else {}


def begin(draft: Draft, template: Template) -> Export | None:
    """Fill in an image's template from the app in its FROM_APP, and return the ``Export``.

    Returns None without FROM_APP. Refuses an app that is not a ready image which the caller may
    use.
    """
    call = draft.call
    oid = checks.optional(template, FROM_APP, APP_ID, None)
    if oid is None:
        return None
    with referenced():
        app = call.load_authorized(App, oid, Right.USE)
    if app.type != AppType.IMAGE:
        raise action_error(f"App {oid} is no image. Run: onemarketapp export {oid} NAME")
    if app.state != AppState.READY:
        raise action_error(f"App {oid} is {AppState(app.state).name}, not READY")
    market = call.load(Marketplace, app.market_id)
    if not market.is_enabled:
        raise action_error(f"Marketplace {market.oid} of app {oid} is disabled")
    if types.bare(template.get("UPLOAD_BYTES")):
        raise internal_error(f"{FROM_APP} and UPLOAD_BYTES cannot be both set.")
    for name in ("SIZE", "FORMAT", "DRIVER"):  # The file decides.
        template.remove(name)
    template.set("PATH", app.source)
    template.set("FROM_APP_NAME", app.name)
    template.set("FROM_APP_MD5", app.md5)
    is_exact = market.is_writable and bool(re.search(rf"-{oid}-[0-9a-f]{{32}}$", app.source))
    if market.market_mad == S3 and (s3_object := object_of(app)):
        return Export(app, is_exact, keys.sealed(draft, market, s3_object[0]), s3_object[1])
    if not app.source.startswith(("http://", "https://")):
        raise action_error(f"The SOURCE of app {oid} is no HTTP URL, so it cannot be exported")
    return Export(app, is_exact)
