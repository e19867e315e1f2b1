"""Reads and changes a zone's objects, such as hosts and VMs, through one server as one user."""

from collections.abc import Iterable
from dataclasses import dataclass, field
from itertools import batched
from typing import Any
from xml.etree import ElementTree as ET

from onezone_operator.errors import ZoneError, ZoneRefused
from onezone_operator.models.zone_objects import Call, Pool, ZoneObject, call
from onezone_operator.zone.interface import ApiAddress, ObjectApi

_FILTERED = frozenset({"vn", "image", "template", "secgroup", "vrouter"})
"""The nouns whose pool methods take an owner and a range of IDs."""
_EVERYBODY = -2
_ANY_ID = -1
_CALLER = -1
_MINE = -3
_NOT_DONE = -1
_AUTHORIZATION = 0x0200
_NO_EXISTS = 0x0400
_DONE = 6
_VMS_AT_ONCE = 48
"""The most VMs in one request. This many of the greatest size fit into a response."""


@dataclass(frozen=True, slots=True)
class ZoneObjects:
    """An XML-RPC client bound to one server and one session. For ``scope``, see ``ZoneObject``.

    All methods raise ``ZoneRefused`` or ``ZoneBusy`` if nothing was changed, and another
    ``ZoneError`` if the outcome is unknown.
    """

    api: ObjectApi
    address: ApiAddress
    session: str = field(repr=False)
    scope: str = ""

    async def call(self, made: Call) -> Any:
        """Make the XML-RPC call ``made`` with this session, and return its value."""
        return await self.api.call(self.address, made.method, self.session, *made.parameters)

    async def read_pool(self, noun: str) -> Pool:
        """Read all visible objects of a type, or only one if ``noun`` has an ID, as in "vm 7".

        VMs need an ID. The pool is empty if that object does not exist, or is a terminated VM.
        """
        if noun == "acl":
            return Pool(await self._list(call("acl.info")))
        kind, _, oid = noun.partition(" ")
        if kind == "vm":
            return Pool(await self._probe_vm(int(oid)))
        if oid:
            return Pool(filter(None, [await self._info(kind, int(oid))]))
        everything = (_EVERYBODY, _ANY_ID, _ANY_ID) if noun in _FILTERED else ()
        return Pool(await self._list(call(f"{noun}pool.info", *everything)))

    async def read(self, noun: str, oid: int) -> ZoneObject | None:
        """Read the object of type ``noun`` with the ID ``oid``, in the form that it has in its
        pool.

        Return None if it does not exist, or is a terminated VM. A VM, network, image, template or
        security group that the user cannot see also gives None.
        """
        if noun == "vm":
            return next(iter(await self.read_vms([oid])), None)
        if noun in _FILTERED:
            # A network's own info has all its leases.
            return next(
                iter(await self._list(call(f"{noun}pool.info", _EVERYBODY, oid, oid))), None
            )
        return await self._info(noun, oid)

    async def read_vms(self, ids: Iterable[int]) -> list[ZoneObject]:
        """Read those of these VMs that the caller can see, and that have not ended."""
        vms = []
        for batch in batched(sorted(ids), _VMS_AT_ONCE):
            listed = ",".join(map(str, batch))
            extended = True
            vms += await self._list(call("vmpool.infoset", listed, extended))
        return [vm for vm in vms if vm.number("STATE") != _DONE]

    async def list_own_vms(self, start: int, end: int) -> list[ZoneObject]:
        """List the user's unterminated VMs in short form, with IDs from ``start`` to ``end``.

        An ``end`` of -1 sets no upper bound. Below that, ``-end`` is a page size and ``start`` an
        offset.
        """
        return await self._list(call("vmpool.info", _MINE, start, end, _NOT_DONE))

    async def _probe_vm(self, oid: int) -> list[ZoneObject]:
        """Return a list with this VM, or [] if it is missing or terminated.

        A VM that the user may not read is returned as a placeholder with only its ID.
        """
        try:
            vm = await self._info("vm", oid)
        except ZoneRefused as error:
            if error.code != _AUTHORIZATION:
                raise
            vm = ZoneObject(parse_document(f"<VM><ID>{oid}</ID></VM>"))
        return [vm] if vm is not None and vm.number("STATE") != _DONE else []

    async def read_caller(self) -> ZoneObject:
        """Read the session's user."""
        return ZoneObject(parse_document(await self.call(call("user.info", _CALLER))))

    async def _info(self, noun: str, oid: int) -> ZoneObject | None:
        """Read one object with ``one.<noun>.info``, or return None if it does not exist."""
        try:
            return ZoneObject(
                parse_document(await self.call(call(f"{noun}.info", oid))), self.scope
            )
        except ZoneRefused as error:
            if error.code == _NO_EXISTS:
                return None
            raise

    async def _list(self, request: Call) -> list[ZoneObject]:
        """Make a call that returns a pool, and parse its objects, each with its quotas if any."""
        root = parse_document(await self.call(request))
        objects = [
            ZoneObject(element, self.scope)
            for element in root.findall(root.tag.removesuffix("_POOL"))
        ]
        # The lists of users and groups have the quotas beside them.
        quotas = {quota.findtext("ID"): quota for quota in root.findall("QUOTAS")}
        for zone_object in objects:
            zone_object.xml.extend(quotas.get(str(zone_object.id), ()))
        return objects


def parse_document(answer: Any) -> ET.Element:
    """Parse a call's result as XML, or raise ``ZoneError``."""
    try:
        return ET.fromstring(answer)  # noqa: S314 - the zone's own XML, of limited size
    except (ET.ParseError, TypeError) as error:
        raise ZoneError("the server's answer is not XML") from error
