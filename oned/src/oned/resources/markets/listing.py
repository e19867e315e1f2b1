"""Reads the list of appliances of a ``one`` marketplace. All of it is untrusted."""

import base64
import json
import math
import re
from collections.abc import Mapping
from typing import Any, NamedTuple

from oned.base.errors import TemplateError
from oned.model.access.permissions import Permissions
from oned.model.pools import names, xml
from oned.resources.markets import attributes
from oned.resources.markets.model import APP_CHARACTERS_MAX, APPS_MAX, App, AppType
from oned.template import Template, Vector, types

BYTES_MAX = 8 << 20
IMPORT_ID = "IMPORT_ID"

_ID = types.Pattern(r"[\w-]{1,128}", "up to 128 letters, digits and _-")
_MD5 = types.Pattern("([0-9a-f]{32})?", "32 hexadecimal digits", lower=True)
_BYTES = types.Integer(0, types.INT_MAX << 20)
_TYPES = types.Choice("IMAGE", "VMTEMPLATE", "SERVICE_TEMPLATE")
_ARCHITECTURES = {"amd64": "x86_64", "arm64": "aarch64", "": "all"}
_ARM = {
    "ARCH": "aarch64",
    "FIRMWARE": "/usr/share/AAVMF/AAVMF_CODE.fd",
    "FIRMWARE_SECURE": "no",
    "MACHINE": "virt",
}

_Json = Mapping[str, Any]


class BadListing(ValueError):
    """The text says what is wrong, without quoting the site's answer."""


class Listing(NamedTuple):
    """The usable apps by their IMPORT_ID, and a line for each entry that is left out."""

    apps: dict[str, App]
    skipped: list[str]


def parse(content: bytes, site: str) -> Listing:
    """Parse a site's answer to ``GET /appliance`` into apps, skipping invalid entries.

    Raises:
        BadListing: the answer is no list of appliances, or has too many.
    """
    try:
        entries = json.loads(content)["appliances"]
    except ValueError, LookupError, TypeError, RecursionError:
        entries = None
    if not isinstance(entries, list):
        raise BadListing("the answer is no JSON with a list of appliances. Check ENDPOINT")
    if len(entries) > APPS_MAX:
        raise BadListing(f"it lists {len(entries)} appliances, and {APPS_MAX} are allowed")
    listing = Listing({}, [])
    for number, entry in enumerate(entries, 1):
        try:
            app = _app(_of(dict, entry, "the entry"), site)
            if listing.apps.setdefault(app.template.get(IMPORT_ID), app) is not app:
                listing.skipped.append(f"appliance {number}: its _id is listed twice")
        except (BadListing, TemplateError) as error:
            listing.skipped.append(f"appliance {number}: {xml.printable(str(error), 200)}")
    return listing


def _app(entry: _Json, site: str) -> App:
    """Build an unsaved app from one JSON entry. Raise ``BadListing`` if that is invalid."""
    import_id = _typed(_of(dict, entry.get("_id"), "_id"), "$oid", _ID)
    link = f"{site}/appliance/{import_id}"
    if fault := names.check_name(name := _text(entry, "name")):
        raise BadListing(fault)
    hypervisor = _text(entry, "hypervisor").lower()
    architecture = _text(entry, "os-arch")
    app = App(
        name=name,
        uname="oneadmin",
        gname="oneadmin",
        permissions=Permissions(0o644),
        type=AppType[_typed(entry, "type", _TYPES, "IMAGE")],
        source=f"{link}/download/0",
        format=_text(entry, "format"),
        regtime=types.Integer(0, 2**32).read(_text(entry, "creation_time"), 0),
    )
    values = {
        IMPORT_ID: import_id,
        "LINK": link,
        "PUBLISHER": _text(entry, "publisher"),
        "DESCRIPTION": _text(entry, "short_description"),
        "VERSION": _text(entry, "version"),
        "TAGS": ", ".join(_plain(tag, "tags") for tag in _of(list, entry.get("tags"), "tags")),
        "ARCHITECTURE": _ARCHITECTURES.get(architecture, architecture),
        "HYPERVISOR": "kvm" if hypervisor in ("", "all") else hypervisor,
    }
    _fill(app.template, values)
    _add_content(app, entry)
    app.follow_template()
    if len(app.body()) > APP_CHARACTERS_MAX:
        raise BadListing(f"it has more than {APP_CHARACTERS_MAX >> 10} KiB")
    return app


def _add_content(app: App, entry: _Json) -> None:
    """Copy the embedded templates of a JSON ``entry`` into ``app``, with the data for its type.

    A service gets its roles, a VM template its disks, and an image its size and checksums.
    """
    template = app.template
    template_json = _text(entry, "opennebula_template")
    if app.type == AppType.SERVICE_TEMPLATE:
        for role, name in _of(dict, entry.get("roles"), "roles").items():
            template.add("ROLE", Vector({"NAME": _plain(role, "roles"), "APP": _plain(name, role)}))
        _fill(template, {"APPTEMPLATE64": _encoded(template_json)})
        return
    vm_template = _encoded(_vm_template(template_json, template).to_text()) if template_json else ""
    if app.type == AppType.VMTEMPLATE:
        for number, name in enumerate(_of(list, entry.get("disks"), "disks")):
            template.add("DISK", Vector({"NAME": f"disk{number}", "APP": _plain(name, "disks")}))
        _fill(template, {"APPTEMPLATE64": vm_template})
        return
    files = _of(list, entry.get("files"), "files")
    file = _of(dict, files[0], "files") if files else {}
    checksums = {**_of(dict, file.get("checksum"), "checksum"), **file}
    app.size = math.ceil(_typed(file, "size", _BYTES, "0") / 2**20)
    app.md5 = _typed(checksums, "md5", _MD5)
    image = Template()
    _fill(image, {"DEV_PREFIX": _text(file, "dev_prefix"), "TYPE": _text(file, "type")})
    image_template = _encoded(f"{image.to_text()}\n") if image else ""
    _fill(template, {"APPTEMPLATE64": image_template, "VMTEMPLATE64": vm_template})
    if checksums.get("sha256"):
        template.set("SHA256", _typed(checksums, "sha256", attributes.SHA256))


def _vm_template(text: str, app: Template) -> Template:
    """Convert the JSON ``text`` to a VM template. Raise ``BadListing`` if it is invalid.

    ``app`` is the app's template. Its hypervisor is added to SCHED_REQUIREMENTS. For aarch64, so is
    the architecture, and OS gets the ARM firmware and machine type.
    """
    try:
        decoded = _of(dict, json.loads(text), "opennebula_template")
    except ValueError, RecursionError:
        raise BadListing("opennebula_template is no JSON object") from None
    template = Template()
    for name, values in decoded.items():
        for value in values if isinstance(values, list) else [values]:
            if isinstance(value, dict):
                items = {key.upper(): _plain(item, name) for key, item in value.items()}
                if items := {key: item for key, item in items.items() if item}:
                    template.add(name.upper(), Vector(items))
            elif plain := _plain(value, name):
                template.add(name.upper(), plain)
    hypervisor = app.get("HYPERVISOR")
    stated = template.get("SCHED_REQUIREMENTS")
    wanted = [f"({stated})" if "|" in stated else stated, f"HYPERVISOR={hypervisor}"]
    if app.get("ARCHITECTURE") == "aarch64":
        wanted.append("ARCH=aarch64")
        template.set("OS", Vector({**(template.vector("OS") or {}), **_ARM}))
    template.set("SCHED_REQUIREMENTS", " & ".join(filter(None, wanted)))
    template.set("HYPERVISOR", hypervisor)
    return template


def _fill(template: Template, values: Mapping[str, str]) -> None:
    """Set those of ``values`` in the template that are not empty."""
    for name, value in values.items():
        if value:
            template.set(name, value)


def _encoded(text: str) -> str:
    """Return ``text`` in base64."""
    return base64.b64encode(text.encode()).decode()


def _of(kind: type[Any], value: object, name: str) -> Any:
    """Return ``value`` if it is a ``kind`` (list or dict), or an empty one for None.

    Otherwise raises ``BadListing`` about the field ``name``.
    """
    if value is not None and not isinstance(value, kind):
        raise BadListing(f"{name} is no JSON {'list' if kind is list else 'object'}")
    return value or kind()


def _plain(value: object, name: str) -> str:
    """Return a JSON scalar as text, "" for null. Raise ``BadListing`` unless it is valid in XML."""
    if isinstance(value, dict | list):
        raise BadListing(f"{name} is nested too deeply")
    text = "" if value is None else str(value)
    if re.search("[\0-\x08\x0b\x0c\x0e-\x1f\ud800-\udfff\ufffe\uffff]", text):
        raise BadListing(f"{name} has a character that XML does not allow")
    return text


def _text(entry: _Json, name: str) -> str:
    """Return an entry's scalar field as validated text, or "" if it is missing."""
    return _plain(entry.get(name), name)


def _typed(entry: _Json, name: str, kind: types.Type[Any], default: str = "") -> Any:
    """Parse an entry's field, or else ``default``, as ``kind``. Raise ``BadListing`` if invalid."""
    try:
        return kind.parse(_text(entry, name) or default)
    except types.BadValue as error:
        raise BadListing(f"{name} must be {error}") from None
