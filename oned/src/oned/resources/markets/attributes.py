"""The attributes of marketplaces and apps, and the places that they name."""

import base64
import binascii
from typing import Any
from urllib.parse import urlsplit

from oned.agent.protocol.bucket import Bucket
from oned.model.calls.failures import internal_error, not_supported
from oned.resources.datastores.attributes import STORAGE_HOSTS
from oned.resources.markets.model import DRIVERS, HTTP, ONE, S3, Marketplace
from oned.template import Template, types
from oned.template.schema import Schema

PUBLIC_SITE = "https://marketplace.opennebula.io"
KEYS = ("ACCESS_KEY_ID", "SECRET_ACCESS_KEY")
SHA256 = types.Pattern("[0-9a-f]{64}", "64 hexadecimal digits", lower=True)
TOTAL_MB = types.Size(0, 10**15)
STATE = types.Choice("ENABLED", "DISABLED")

_PART_MB = types.Size(0, 1024)
_REQUIRED = {ONE: (), HTTP: ("BASE_URL", "PUBLIC_DIR"), S3: (*KEYS, "REGION", "BUCKET")}
_OTHER_DRIVERS = ("linuxcontainers", "turnkeylinux", "dockerhub", "docker_registry")
DRIVER = types.Choice(*DRIVERS, later=_OTHER_DRIVERS)


class _Site(types.Type[str]):
    """A URL that paths are appended to. Tenants see it, so it must not have a password."""

    _FORM = types.Pattern(
        r"https?://[\w.:\[\]-]{1,260}(/[\w.~%+/-]{0,1024})?",
        "an http:// or https:// URL without user, password, query or blanks",
    )

    def parse(self, text: str) -> str:
        """Validate an HTTP(S) URL without credentials or query, and return it."""
        url = self._FORM.parse(text)
        try:
            parts = urlsplit(url)
            is_valid = bool((parts.hostname or "").encode("idna")) and parts.port != 0
        except ValueError:
            is_valid = False
        if not is_valid:
            raise types.BadValue("a URL with a valid host and port")
        return url


class _Base64(types.Type[str]):
    def parse(self, text: str) -> str:
        """Return ``text`` unchanged if it is valid base64, or raise ``BadValue``."""
        try:
            base64.b64decode("".join(types.bare(text).split()), validate=True)
        except binascii.Error, ValueError:
            raise types.BadValue("a template in base64") from None
        return text


_PLACES: dict[str, types.Type[Any]] = {
    "ENDPOINT": _Site(),
    "BASE_URL": _Site(),
    "PUBLIC_DIR": types.Pattern(r"/[^\0-\x1f]{0,1024}", "an absolute path"),
    "BRIDGE_LIST": STORAGE_HOSTS,
    **dict.fromkeys(KEYS, types.Pattern(r"[!-~]{1,512}", "a key without blanks")),
    "BUCKET": types.Pattern(r"\w[\w.-]{0,254}", "the name of a bucket, without s3:// or a path"),
    "REGION": types.Pattern(r"[\w-]{1,64}", "the name of a region, such as us-east-1"),
    "APP_PREFIX": types.Pattern(r"\w[\w.-]{0,127}", "up to 128 letters, digits and _.-"),
    "FORCE_PATH_STYLE": types.BOOLEAN,
    "READ_LENGTH": _PART_MB,
}
PLACES = tuple(_PLACES)
"""These say what servers and hosts connect to and write to, so only oneadmin's group sets them."""

MARKETPLACE = Schema(
    {**_PLACES, "MARKET_MAD": DRIVER, "TOTAL_MB": TOTAL_MB, "STATE": STATE},
    guarded=("ENDPOINT", "BRIDGE_LIST", *KEYS),
    rewritten=("MARKET_MAD",),
)
APP = Schema({"APPTEMPLATE64": _Base64(), "VMTEMPLATE64": _Base64(), "SHA256": SHA256})


def check_required(driver: str, template: Template) -> None:
    """Refuse an unsupported driver, or a template that lacks one of its required attributes."""
    if driver not in DRIVERS:
        raise not_supported(f"MARKET_MAD {driver[:64]}")
    for name in _REQUIRED[driver]:
        if not template.get(name):
            raise internal_error(
                f'MarketPlace template is missing the "{name}" attribute or it\'s empty.'
            )


def bridge(market: Marketplace) -> str:
    """The first host of BRIDGE_LIST; empty if there is none."""
    return STORAGE_HOSTS.read(market.template.get("BRIDGE_LIST"), "").partition(" ")[0]


def site(market: Marketplace) -> str:
    """Return the URL of the site that a ``one`` marketplace mirrors; by default OpenNebula's."""
    return (market.template.get("ENDPOINT") or PUBLIC_SITE).rstrip("/")


def bucket(template: Template, name: str = "") -> Bucket:
    """Return how to reach an ``s3`` marketplace's bucket, or bucket ``name`` on its server.

    The access keys are copied from the template, without decrypting them.
    """
    name = name or template.get("BUCKET")
    region = template.get("REGION")
    endpoint = template.get("ENDPOINT").rstrip("/")
    scheme, _, address = (endpoint or f"https://s3.{region}.amazonaws.com").partition("://")
    # Other servers seldom have a DNS name for each bucket. Amazon's certificate covers no dots.
    is_path = types.BOOLEAN.read(template.get("FORCE_PATH_STYLE"), bool(endpoint) or "." in name)
    return Bucket(
        url=f"{scheme}://{address}/{name}" if is_path else f"{scheme}://{name}.{address}",
        region=region,
        access_key=template.get(KEYS[0]),
        secret_key=template.get(KEYS[1]),
        part_mb=max(_PART_MB.read(template.get("READ_LENGTH"), 0) or 32, 5),
    )
