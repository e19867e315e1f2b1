"""The access keys of S3 marketplaces: stored only encrypted, and hidden from tenants."""

from oned.agent.protocol import Work
from oned.agent.protocol import bucket as s3
from oned.agent.protocol.bucket import Bucket
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.common import sealing
from oned.model.pools.paths import BodyPath
from oned.resources.markets import attributes
from oned.resources.markets.attributes import KEYS
from oned.resources.markets.model import Marketplace
from oned.template import Template

_URL_SECONDS = 7 * 24 * 3600
"""The longest that S3 allows: an order may wait for its host. Each leader signs it again."""
_STORED_KEYS = BodyPath(Marketplace.KIND, f"TEMPLATE/{'|'.join(KEYS)}")


def shown(call: Call, _oid: int, body: str) -> str:
    """Return a marketplace's XML without its access keys.

    Only ``one.market.info`` by group oneadmin gets them, decrypted, because Terraform compares
    them.
    """
    if not _STORED_KEYS.first(body):
        return body
    if call.caller.is_admin and call.method == "one.market.info":
        return sealing.shown(call, Marketplace, body, clear=True)
    market = Marketplace.parse(body)
    for name in KEYS:
        market.template.remove(name)
    return market.body()


def sealed(draft: Draft, market: Marketplace, name: str = "") -> Bucket:
    """Return the marketplace's bucket (or bucket ``name``) with encrypted keys, safe to store."""
    template = market.template.copy()
    sealing.seal(draft, Marketplace.KIND, template, old=Template())
    return attributes.bucket(template, name)


def opened(call: Call, bucket: Bucket) -> Bucket:
    """Return a copy of the bucket with its keys decrypted.

    Raises:
        Failure: this server does not have the zone's key.
    """
    template = Template()
    template.set(KEYS[0], bucket["access_key"])
    template.set(KEYS[1], bucket["secret_key"])
    sealing.unseal(call, Marketplace.KIND, template)
    return {**bucket, "access_key": template.get(KEYS[0]), "secret_key": template.get(KEYS[1])}


def signed_url(call: Call, bucket: Bucket, key: str) -> str:
    """Return a presigned URL that downloads the object ``key``, valid for a week."""
    now = call.now + call.clock_offsets().shown
    return s3.signed_url(opened(call, bucket), "GET", key, now=now, seconds=_URL_SECONDS)


def for_host(call: Call, work: Work) -> Work:
    """Return a copy of the stored S3 action ``work`` that is ready to be sent to a host.

    The access keys in its ``bucket`` are decrypted. An import gets a presigned URL instead, and no
    keys.
    """
    if work["action"] != "import":
        return {**work, "bucket": opened(call, work["bucket"])}
    origin = {**work["origin"], "path": signed_url(call, work["bucket"], work["key"])}
    return {name: value for name, value in work.items() if name != "bucket"} | {"origin": origin}
