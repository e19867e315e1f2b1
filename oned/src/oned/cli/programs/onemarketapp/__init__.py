"""Declares ``onemarketapp``, which manages apps: images and VM templates in a marketplace.

To export an app is to create local images and a VM template from it (``exporting``). To *import an
app* is the reverse (``publishing``). Continue with ``commands``, which adds these and ``download``.
"""

lazy from lxml.etree import _Element

from oned.cli.declare import ownership
from oned.cli.declare.parameters import NAME, Given, Option, TemplateFile, attributes, template_text
from oned.cli.declare.program import (
    DELETE,
    DISABLE,
    ENABLE,
    RENAME,
    UPDATE,
    Column,
    Program,
    Section,
    amount,
    create,
    identity,
    name,
)
from oned.cli.declare.values import figure, local_time, numbered, size, text
lazy from oned.template import apps

STATE = numbered("STATE", "ini rdy lck err dis")
TYPE = numbered("TYPE", "UNKNOWN IMAGE VMTEMPLATE SERVICE_TEMPLATE")

_PARTS = (
    NAME,
    Option("", "--description", "text", "What it is for"),
    Option("", "--image", "id|name", "The image to publish", of="image"),
)
_MARKET = Option("-m", "--marketplace", "id|name", "Its marketplace", of="market", default=None)


def decoded(app: _Element, path: str) -> str:
    """Decode the base64 text at ``path`` in the app's XML; "" if it is missing or invalid."""
    return apps.decoded(app, path)


def _compose(given: Given) -> str:
    """Return the template text of the image app that the options describe."""
    values = attributes(given, NAME="--name", DESCRIPTION="--description", ORIGIN_ID="--image")
    return template_text(*values.items(), ("TYPE", "IMAGE"))


PROGRAM = Program(
    noun="marketapp",
    plural="marketplace apps",
    root="MARKETPLACEAPP",
    pool_parameters=ownership.POOL_PARAMETERS,
    columns=(
        identity(),
        ownership.USER._replace(extra=True),
        ownership.GROUP._replace(extra=True),
        name(20),
        Column("VERSION", "Version", 10, text("VERSION")),
        amount("SIZE", "Size", "SIZE", "M")._replace(size=5),
        Column("ARCH", "Architecture", 7, text("TEMPLATE/ARCHITECTURE")),
        Column("HYPERVISOR", "Hypervisor", 10, text("TEMPLATE/HYPERVISOR"), left=True),
        Column("STAT", "State", 4, STATE),
        Column("TYPE", "Type", 4, numbered("TYPE", "unk img tpl srv")),
        Column("REGTIME", "When it was created", 8, local_time("REGTIME", "%m/%d/%y")),
        Column("MARKET", "Its marketplace", 10, text("MARKETPLACE"), left=True),
        Column("ZONE", "Its zone", 4, figure("ZONE_ID")),
    ),
    sections=(
        Section(
            "MARKETPLACE APP {ID} INFORMATION",
            (
                *ownership.FACTS[:2],
                ("TYPE", TYPE),
                *ownership.FACTS[2:],
                ("MARKETPLACE", text("MARKETPLACE")),
                ("STATE", STATE),
                ownership.LOCK_FACT,
            ),
            15,
        ),
        ownership.permissions(),
        Section(
            "DETAILS",
            (
                *((tag, text(tag)) for tag in ("SOURCE", "MD5")),
                ("PUBLISHER", text("TEMPLATE/PUBLISHER")),
                ("REGISTER TIME", local_time("REGTIME")),
                *((tag, text(tag)) for tag in ("VERSION", "DESCRIPTION")),
                ("SIZE", size("SIZE", "M")),
                *((tag, text(tag)) for tag in ("ORIGIN_ID", "FORMAT")),
            ),
            15,
        ),
        Section("IMPORT TEMPLATE", text=lambda app: decoded(app, "APPTEMPLATE64")),
        Section("MARKETPLACE APP TEMPLATE", template="TEMPLATE"),
    ),
    commands=(
        create(TemplateFile(_PARTS, _compose), _MARKET),
        DELETE,
        UPDATE,
        RENAME,
        ENABLE,
        DISABLE,
        *ownership.COMMANDS,
        *ownership.locks("MarketPlaceApp"),
    ),
    later=("service-template",),
)
