"""The settings of a restic datastore with ``RESTIC_BACKEND = S3``."""

from typing import Any
from urllib.parse import urlsplit

from oned.agent.protocol import Space
from oned.agent.protocol.bucket import Bucket
from oned.agent.protocol.repositories import ObjectStore
from oned.model.calls.call import Call
from oned.model.common import checks
from oned.model.pools.xml import Body
from oned.model.tables import rows
from oned.resources.datastores.model import Datastore
from oned.template import types

BACKEND = types.Choice("SFTP", "S3")
KEYS = ("RESTIC_S3_ACCESS_KEY_ID", "RESTIC_S3_SECRET_ACCESS_KEY")
REQUIRED = ("RESTIC_PASSWORD", *KEYS, "RESTIC_S3_BUCKET")
TOTAL_MB = types.Size(0, 10**15)

_AMAZON = "s3.amazonaws.com"
_DEFAULT_TOTAL_MB = 1 << 20
_IMAGE = rows.loose("image_pool", "SELECT body FROM image_pool WHERE oid = ?")

PLACES: dict[str, types.Type[Any]] = {
    "RESTIC_BACKEND": BACKEND,
    "RESTIC_S3_ENDPOINT": types.Pattern(
        r"(s3:)?(https?://)?([a-zA-Z0-9-]{1,63}(\.[a-zA-Z0-9-]{1,63}){0,8}|\[[0-9a-fA-F:]{2,39}\])"
        r"(:([1-9][0-9]{0,3}|[1-5][0-9]{4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}))?/*",
        "a host or an http:// or https:// URL, without user or path",
    ),
    "RESTIC_S3_BUCKET": types.Pattern(r"[a-zA-Z0-9][a-zA-Z0-9_.-]{0,254}", "the name of a bucket"),
    "RESTIC_S3_REGION": types.Pattern(r"[a-zA-Z0-9_-]{1,64}", "a region such as us-east-1"),
    "RESTIC_S3_CACERT": types.Pattern(r"/[\w./+-]{1,1024}", "an absolute path"),
    "RESTIC_S3_FORCE_PATH_STYLE": types.BOOLEAN,
    "RESTIC_S3_INSECURE_TLS": types.BOOLEAN,
}


def is_s3(datastore: Datastore) -> bool:
    backend = BACKEND.read(datastore.template.get("RESTIC_BACKEND"), "")
    return datastore.ds_mad == "restic" and backend == "S3"


def store(datastore: Datastore) -> ObjectStore:
    """Return the bucket's URL, region and TLS settings for hosts, with empty access keys."""
    name, region, authority, address = (
        types.bare(datastore.template.get(f"RESTIC_S3_{suffix}"))
        for suffix in ("BUCKET", "REGION", "CACERT", "ENDPOINT")
    )
    region = region or "us-east-1"
    address = address.removeprefix("s3:").rstrip("/") or _AMAZON
    endpoint = address if "://" in address else f"https://{address}"
    if urlsplit(endpoint).netloc == _AMAZON:  # It redirects to other regions.
        endpoint = f"https://s3.{region}.amazonaws.com"
    url = f"{endpoint}/{name}"
    return ObjectStore(
        bucket=Bucket(url=url, region=region, access_key="", secret_key="", part_mb=0),
        authority=authority,
        verifies=not checks.is_yes(datastore.template, "RESTIC_S3_INSECURE_TLS"),
    )


def space(call: Call, datastore: Datastore) -> Space:
    """Return the total, used and free space of an S3 datastore, without querying the bucket.

    As in OpenNebula, the total is the TOTAL_MB attribute (1 TiB by default), and the used space is
    the sum of the backup images' sizes.
    """
    total = TOTAL_MB.read(datastore.template.get("TOTAL_MB"), _DEFAULT_TOTAL_MB)
    bodies = (body for oid in datastore.images for (body,) in call.reader.rows(*_IMAGE(oid)))
    used = sum(Body(str(body)).integer("SIZE") for body in bodies)
    return Space(total_mb=total, used_mb=used, free_mb=max(total - used, 0))
