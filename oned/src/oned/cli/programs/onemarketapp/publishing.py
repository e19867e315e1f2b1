"""Publishes a VM template in a marketplace: one app for the template, and one for each image."""

import base64
import secrets

lazy from lxml.etree import _Element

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
lazy from oned.cli.toolkit.session import Session

_IMAGE_TYPE = numbered("TYPE", "OS CDROM DATABLOCK")
_NAMING_NETWORK = ("NETWORK", "NETWORK_ID", "NETWORK_UID", "NETWORK_UNAME")
_ADDRESSES = ("IP", "IP6", "IP6_GLOBAL", "IP6_ULA", "IP6_LINK", "MAC")
_OF_ONE_VM = {"NIC_ALIAS": _ADDRESSES, "OS": ("UUID",)}
_LEFT_OUT = ("SAVED_TEMPLATE_ID", warnings.ATTRIBUTE)

_Attribute = tuple[str, "str | dict[str, str]"]


def choose_market(session: Session, given: int) -> int:
    """Return the ID of the marketplace to publish in: ``given``, unless that is -1.

    For -1, look up the only enabled HTTP or S3 marketplace.

    Raises:
        CommandError: none was given, and there is not exactly one.
    """
    if given >= 0:
        return given
    markets = {
        number(market, "ID"): market.findtext("NAME")
        for market in session.pool(Resource("market"))
        if market.findtext("MARKET_MAD") in ("http", "s3") and not number(market, "STATE")
    }
    if not markets:
        raise CommandError("There are no http/s3 marketplaces")
    if len(markets) > 1:
        choices = ", ".join(f"{oid} ({name})" for oid, name in markets.items())
        raise CommandError(f"Choose a marketplace with --market: {choices}")
    return next(iter(markets))


def publish(session: Session, oid: int, market: int, name: str, *, with_images: bool) -> None:
    """Publish the VM template ``oid`` in ``market``, and print the IDs of the new apps.

    Secrets, NIC addresses and the VM's UUID are left out, and most NICs get ``NETWORK_MODE = auto``
    instead of their network. With ``with_images``, each disk's image becomes an app too. After an
    error, the new apps are deleted again.
    """
    template = session.document("one.template.info", oid)
    created = Created(session)
    attributes: list[_Attribute] = []
    disks: list[_Attribute] = []
    parents = {parent.text for parent in template.iterfind("TEMPLATE/NIC_ALIAS/PARENT")}
    with created:
        for tag, value in without_secrets(session, template):
            items = value if isinstance(value, dict) else {}
            if tag == "DISK" and with_images and (items.get("IMAGE_ID") or items.get("IMAGE")):
                position = len(disks) + sum(other == "DISK" for other, _ in attributes)
                disk = _publish_image(created, _image(session, template, items), market, position)
                disks.append((tag, _without(items, NAMING_IMAGE) | disk))
            elif tag == "NIC" and items:
                name_in_vm = (
                    items.get("NAME") or f"NIC{sum(other == tag for other, _ in attributes)}"
                )
                attributes.append((tag, _portable(items, has_alias=name_in_vm in parents)))
            elif tag in _OF_ONE_VM and items:
                if kept := _without(items, _OF_ONE_VM[tag]):
                    attributes.append((tag, kept))
            elif tag not in _LEFT_OUT:
                attributes.append((tag, value))
        text = template_text(
            ("NAME", name or _unique(template)),
            *(
                ("TYPE", "VMTEMPLATE"),
                ("ORIGIN_ID", "-1"),
                ("APPTEMPLATE64", _encoded(*attributes)),
            ),
            ("FROM_TEMPLATE", str(oid)),
            *disks,
        )
        created.call("one.marketapp.allocate", text, market)
    for app in created.of("marketapp"):
        echo(f"ID: {app}")


def _portable(nic: dict[str, str], *, has_alias: bool) -> dict[str, str]:
    """Return a NIC's attributes without addresses, and with the network left to the scheduler.

    A NIC with aliases, filter exemptions or bandwidth limits was set up for its network. It keeps
    that network, and a note is printed.
    """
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
    """Fetch the image that a DISK of ``template`` names, by ID or by name and owner."""
    if oid := disk.get("IMAGE_ID"):
        return session.document("one.image.info", session.identify(Resource("image"), oid))
    key = next((key for key in ("UID", "UNAME") if disk.get(f"IMAGE_{key}")), "UID")
    wanted = disk["IMAGE"], disk.get(f"IMAGE_{key}") or template.findtext("UID")
    for image in session.pool(Resource("image"), NAME=[disk["IMAGE"]]):
        if (image.findtext("NAME"), image.findtext(key)) == wanted:
            return image
    raise CommandError(f"Image {disk['IMAGE']} not found")


def _publish_image(created: Created, image: _Element, market: int, position: int) -> dict[str, str]:
    """Create an app from ``image``, and return the DISK attributes that refer to that app.

    ``position`` is the disk's index in the VM template. The app is recorded in ``created``, for
    deletion after an error.
    """
    name = _unique(image)
    kind = _IMAGE_TYPE(image)
    own = _encoded(("TYPE", kind), ("DEV_PREFIX", image.findtext("TEMPLATE/DEV_PREFIX") or "vd"))
    text = template_text(
        *(("NAME", name), ("TYPE", "IMAGE"), ("ORIGIN_ID", image.findtext("ID", ""))),
        ("APPTEMPLATE64", own),
    )
    created.call("one.marketapp.allocate", text, market)
    return {"NAME": f"{kind}_{position}", "APP": name, POSITION: str(position)}


def _unique(element: _Element) -> str:
    """Return the object's name, cut to 100 characters, with a random suffix."""
    return f"{element.findtext('NAME', '')[:100]}-{secrets.token_hex(5)}"


def _encoded(*attributes: _Attribute) -> str:
    """Return the attributes as base64-encoded template text."""
    return base64.b64encode(f"{template_text(*attributes)}\n".encode()).decode()
