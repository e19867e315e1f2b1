"""The query for the *footprint* of running domains: their NICs and console ports.

A zone needs it for domains that are missing from its database.
"""

from __future__ import annotations

from typing import Literal, TypedDict
from xml.etree import ElementTree as ET


class Footprints(TypedDict):
    """Ask for the ``Footprint`` of each domain. The result's ``details`` has them by UUID."""

    query: Literal["footprints"]
    uuids: list[str]


class Interface(TypedDict):
    bridge: str
    mac: str


class Footprint(TypedDict):
    nics: list[Interface]
    ports: list[int]


def parse(domain_xml: str) -> Footprint:
    """Return the bridge and MAC address of the NICs in a domain's XML, and its console ports.

    A NIC without a ``<source>`` or ``<mac>`` is left out.
    """
    domain = ET.fromstring(domain_xml)  # noqa: S314 - libvirt wrote it
    ports = (graphics.get("port", "") for graphics in domain.iterfind("devices/graphics"))
    return Footprint(
        nics=[
            Interface(bridge=source.get("bridge", ""), mac=mac.get("address", ""))
            for nic in domain.iterfind("devices/interface")
            for source in nic.iterfind("source")
            for mac in nic.iterfind("mac")
        ],
        ports=[int(port) for port in ports if port.isdecimal()],
    )
