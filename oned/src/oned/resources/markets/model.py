"""A marketplace and an app as they are stored."""

from dataclasses import dataclass, field
from enum import IntEnum
from typing import ClassVar, Self

from oned.model.access.acl import ObjectType
from oned.model.access.permissions import Permissions
from oned.model.pools.elements import (
    ID,
    LOCK,
    NAME,
    OWNER,
    PERMISSIONS,
    TEMPLATE,
    Element,
    number,
    quoted,
    references,
    text,
)
from oned.model.pools.objects import NO_OID, Kind, PoolObject
from oned.model.pools.reference_sets import ReferenceSet
from oned.template import Template

ENABLED = 0
DISABLED = 1
ONE, HTTP, S3 = DRIVERS = "one", "http", "s3"

APPS_MAX = 1000
"""The most apps in a marketplace. Renaming or disabling it changes them all in one log entry."""

APP_CHARACTERS_MAX = 256 << 10


class AppState(IntEnum):
    INIT = 0
    READY = 1
    LOCKED = 2
    ERROR = 3
    DISABLED = 4


class AppType(IntEnum):
    UNKNOWN = 0
    IMAGE = 1
    VMTEMPLATE = 2
    SERVICE_TEMPLATE = 3


def _quoted_number(name: str) -> Element:
    """Declare a numeric XML element that is written in CDATA, as OpenNebula does for a few."""
    write = quoted(name).write
    return number(name)._replace(write=lambda value: write(str(value)), usual=None)


_ZONE_ID = _quoted_number("zone_id")
_ORIGIN_ID = _quoted_number("origin_id")


@dataclass(slots=True, kw_only=True)
class Marketplace(PoolObject):
    """A marketplace. Its template says where it is."""

    KIND: ClassVar[Kind] = Kind(
        type=ObjectType.MARKETPLACE,
        root="MARKETPLACE",
        elements=(
            *(ID, *OWNER, NAME, number("state"), quoted("market_mad"), _ZONE_ID),
            *(number("total_mb"), number("free_mb"), number("used_mb")),
            *(references("marketplaceapps"), PERMISSIONS, TEMPLATE),
        ),
        taken_by="MARKETPLACE",
        last_id=99,
        last_counts=True,
        shared=True,
    )

    state: int = ENABLED
    market_mad: str = ONE
    zone_id: int = 0
    total_mb: int = 0
    free_mb: int = 0
    used_mb: int = 0
    marketplaceapps: ReferenceSet = field(default_factory=ReferenceSet)

    @classmethod
    def first(cls) -> tuple[Self, ...]:
        """Return a new zone's marketplace: OpenNebula's, disabled so that no site is contacted."""
        template = Template()
        template.set("DESCRIPTION", "OpenNebula Systems MarketPlace")
        template.set("MARKET_MAD", ONE)
        public = cls(
            oid=0,
            name="OpenNebula Public",
            uname="oneadmin",
            gname="oneadmin",
            state=DISABLED,
            permissions=Permissions(0o744),
            template=template,
        )
        return (public,)

    @property
    def is_supported(self) -> bool:
        """Whether OneZone implements the driver. An imported zone may have other drivers."""
        return self.market_mad in DRIVERS

    @property
    def is_enabled(self) -> bool:
        """Whether the state is ENABLED, and OneZone supports the marketplace's driver."""
        return self.state == ENABLED and self.is_supported

    @property
    def is_writable(self) -> bool:
        """Whether users create and delete its apps. Otherwise they mirror a site's list."""
        return self.market_mad in (HTTP, S3)


@dataclass(slots=True, kw_only=True)
class App(PoolObject):
    """An image or a VM template in a marketplace.

    Attributes:
        origin_id: the image that was published. It may be gone by now.
        source: the URL of its file. No user can set it.
        size: in MB.
        apptemplate64: the template of the image or VM template that an export creates.
        market: the name of its marketplace.
        state: LOCKED while its file is being written or deleted.
    """

    KIND: ClassVar[Kind] = Kind(
        type=ObjectType.MARKETPLACEAPP,
        root="MARKETPLACEAPP",
        elements=(
            *(ID, *OWNER, LOCK, number("regtime"), NAME, _ZONE_ID, _ORIGIN_ID),
            *(quoted("source"), quoted("md5"), number("size"), quoted("description")),
            *(quoted("version"), quoted("format"), quoted("apptemplate64")),
            *(number("market_id", "MARKETPLACE_ID"), text("market", "MARKETPLACE")),
            *(number("state"), number("type"), PERMISSIONS, TEMPLATE),
        ),
        taken_by="MARKETPLACEAPP",
        per_owner=True,
        shared=True,
    )

    regtime: int = 0
    zone_id: int = 0
    origin_id: int = NO_OID
    source: str = ""
    md5: str = ""
    size: int = 0
    description: str = ""
    version: str = ""
    format: str = ""
    apptemplate64: str = ""
    market_id: int = NO_OID
    market: str = ""
    state: int = AppState.READY
    type: int = AppType.IMAGE

    def follow_template(self) -> None:
        """Copy DESCRIPTION, VERSION and APPTEMPLATE64 from the template to the app's fields.

        Also removes the attributes that users cannot set from the template.
        """
        self.description = self.template.get("DESCRIPTION")
        self.version = self.template.get("VERSION") or self.version
        self.apptemplate64 = self.template.get("APPTEMPLATE64")
        for name in ("SOURCE", "SIZE", "MD5", "FORMAT", "REGTIME", "ORIGIN_ID", "ZONE_ID"):
            self.template.remove(name)
