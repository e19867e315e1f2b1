"""Publishes a VM template as an app, and each of its images as another."""

from __future__ import annotations

import base64
import secrets
from typing import TYPE_CHECKING

from oned.cli.declare.parameters import template_text
from oned.cli.declare.values import number, numbered
from oned.cli.programs.onemarketapp.created import Created
from oned.cli.programs.onemarketapp.exporting import DISK_OPTIONS, POSITION
from oned.cli.terminal import echo
from oned.cli.toolkit.resource import CommandError, Resource

if TYPE_CHECKING:
    from lxml.etree import _Element

    from oned.cli.toolkit.session import Session

_IMAGE_TYPE = numbered("TYPE", "OS CDROM DATABLOCK")
_OF_THIS_ZONE = (
    *("NETWORK", "NETWORK_ID", "NETWORK_UID", "NETWORK_UNAME", "SECURITY_GROUPS"),
    *("IP", "IP6", "MAC"),
)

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
    template, created = session.document("one.template.info", oid), Created(session)
    own: list[_Attribute] = []
    disks: list[_Attribute] = []
    with created:
        for element in template.iterfind("TEMPLATE/*"):
            tag, items = str(element.tag), {str(it.tag): it.text or "" for it in element}
            if tag == "DISK" and with_images and (items.get("IMAGE_ID") or items.get("IMAGE")):
                position = len(disks) + sum(each == "DISK" for each, _ in own)
                disk = _publish_image(created, _image(session, template, items), market, position)
                disks.append(
                    (tag, {key: items[key] for key in DISK_OPTIONS if key in items} | disk)
                )
            elif tag == "NIC_ALIAS":
                echo("Left out a NIC_ALIAS, which needs a network of this zone.", err=True)
            else:
                own.append((tag, _portable(tag, items) if items else element.text or ""))
        text = template_text(
            ("NAME", name or _unique(template)),
            *(("TYPE", "VMTEMPLATE"), ("ORIGIN_ID", "-1"), ("APPTEMPLATE64", _encoded(*own))),
            *disks,
        )
        created.call("one.marketapp.allocate", text, market)
    for app in created.of("marketapp"):
        echo(f"ID: {app}")


def _portable(tag: str, items: dict[str, str]) -> dict[str, str]:
    if tag == "NIC":
        kept = {key: value for key, value in items.items() if key not in _OF_THIS_ZONE}
        return kept | {"NETWORK_MODE": "auto"}
    if tag == "CONTEXT" and items.pop("PASSWORD", ""):
        echo("Left out CONTEXT/PASSWORD: everybody can read an app.", err=True)
    return items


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
    name, kind = _unique(image), _IMAGE_TYPE(image)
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
