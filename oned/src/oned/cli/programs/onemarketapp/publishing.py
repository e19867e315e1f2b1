"""Publishes a VM template as an app, and each of its images as another."""

from __future__ import annotations

import base64
import secrets
from typing import TYPE_CHECKING

from oned.cli.declare.parameters import template_text
from oned.cli.declare.values import number, numbered
from oned.cli.programs.onemarketapp.created import Created
from oned.cli.programs.onemarketapp.exporting import NAMING_IMAGE, POSITION
from oned.cli.programs.onemarketapp.redacting import without_secrets
from oned.cli.terminal import echo
from oned.cli.toolkit.resource import CommandError, Resource
from oned.config.restricted import BANDWIDTH_LIMITS, FILTERS
from oned.template import warnings
from oned.template.types import BOOLEAN

if TYPE_CHECKING:
    from lxml.etree import _Element

    from oned.cli.toolkit.session import Session

_IMAGE_TYPE = numbered("TYPE", "OS CDROM DATABLOCK")
_NAMING_NETWORK = ("NETWORK", "NETWORK_ID", "NETWORK_UID", "NETWORK_UNAME")
_ADDRESSES = ("IP", "IP6", "IP6_GLOBAL", "IP6_ULA", "IP6_LINK", "MAC")
_OF_ONE_VM = {"NIC_ALIAS": _ADDRESSES, "OS": ("UUID",)}
_LEFT_OUT = ("SAVED_TEMPLATE_ID", warnings.ATTRIBUTE)

_Attribute = tuple[str, "str | dict[str, str]"]


def choose_market(session: Session, given: int) -> int:
    """The marketplace that was named, or else the only one that takes apps."""
    if given >= 0:
        return given
    found = {
        number(each, "ID"): each.findtext("NAME")
        for each in session.pool(Resource("market"))
        if each.findtext("MARKET_MAD") in ("http", "s3") and not number(each, "STATE")
    }
    if not found:
        raise CommandError("There are no http/s3 marketplaces")
    if len(found) > 1:
        choices = ", ".join(f"{oid} ({name})" for oid, name in found.items())
        raise CommandError(f"Choose a marketplace with --market: {choices}")
    return next(iter(found))


def publish(session: Session, oid: int, market: int, name: str, *, with_images: bool) -> None:
    """Print the IDs of the new apps. After an error, none is left."""
    template = session.document("one.template.info", oid)
    created = Created(session)
    own: list[_Attribute] = []
    disks: list[_Attribute] = []
    parents = {it.text for it in template.iterfind("TEMPLATE/NIC_ALIAS/PARENT")}
    with created:
        for tag, value in without_secrets(session, template):
            items = value if isinstance(value, dict) else {}
            if tag == "DISK" and with_images and (items.get("IMAGE_ID") or items.get("IMAGE")):
                position = len(disks) + sum(each == "DISK" for each, _ in own)
                disk = _publish_image(created, _image(session, template, items), market, position)
                disks.append((tag, _without(items, NAMING_IMAGE) | disk))
            elif tag == "NIC" and items:
                name_in_vm = items.get("NAME") or f"NIC{sum(each == tag for each, _ in own)}"
                own.append((tag, _portable(items, has_alias=name_in_vm in parents)))
            elif tag in _OF_ONE_VM and items:
                if kept := _without(items, _OF_ONE_VM[tag]):
                    own.append((tag, kept))
            elif tag not in _LEFT_OUT:
                own.append((tag, value))
        text = template_text(
            ("NAME", name or _unique(template)),
            *(("TYPE", "VMTEMPLATE"), ("ORIGIN_ID", "-1"), ("APPTEMPLATE64", _encoded(*own))),
            ("FROM_TEMPLATE", str(oid)),
            *disks,
        )
        created.call("one.marketapp.allocate", text, market)
    for app in created.of("marketapp"):
        echo(f"ID: {app}")


def _portable(nic: dict[str, str], *, has_alias: bool) -> dict[str, str]:
    """Let the scheduler choose the network, unless the NIC was set up for this one."""
    items = _without(nic, _ADDRESSES)
    if has_alias:
        echo("A NIC and its aliases keep their networks.", err=True)
        return items
    exempt = (key for key in FILTERS if key in nic and not BOOLEAN.read(nic[key], False))
    if key := next(exempt, None) or next((it for it in BANDWIDTH_LIMITS if it in nic), None):
        echo(f"A NIC keeps its network, for which its {key} was set.", err=True)
        return items
    return _without(items, _NAMING_NETWORK) | {"NETWORK_MODE": "auto"}


def _without(items: dict[str, str], keys: tuple[str, ...]) -> dict[str, str]:
    return {key: value for key, value in items.items() if key not in keys}


def _image(session: Session, template: _Element, disk: dict[str, str]) -> _Element:
    if oid := disk.get("IMAGE_ID"):
        return session.document("one.image.info", session.identify(Resource("image"), oid))
    key = next((key for key in ("UID", "UNAME") if disk.get(f"IMAGE_{key}")), "UID")
    wanted = disk["IMAGE"], disk.get(f"IMAGE_{key}") or template.findtext("UID")
    for each in session.pool(Resource("image")):
        if (each.findtext("NAME"), each.findtext(key)) == wanted:
            return each
    raise CommandError(f"Image {disk['IMAGE']} not found")


def _publish_image(created: Created, image: _Element, market: int, position: int) -> dict[str, str]:
    """Return the items of the DISK that names the new app."""
    name = _unique(image)
    kind = _IMAGE_TYPE(image)
    own = _encoded(("TYPE", kind), ("DEV_PREFIX", image.findtext("TEMPLATE/DEV_PREFIX") or "vd"))
    text = template_text(
        *(("NAME", name), ("TYPE", "IMAGE"), ("ORIGIN_ID", image.findtext("ID", ""))),
        ("APPTEMPLATE64", own),
    )
    created.call("one.marketapp.allocate", text, market)
    return {"NAME": f"{kind}_{position}", "APP": name, POSITION: str(position)}


def _unique(found: _Element) -> str:
    return f"{found.findtext('NAME', '')[:100]}-{secrets.token_hex(5)}"


def _encoded(*attributes: _Attribute) -> str:
    return base64.b64encode(f"{template_text(*attributes)}\n".encode()).decode()
