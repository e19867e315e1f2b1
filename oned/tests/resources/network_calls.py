"""Short forms of the calls on virtual networks."""

from decisions import ONEADMIN
from lxml import etree

from oned.model.calls.template_argument import TemplateArgument


def vn(zone, verb, oid, text, *more, caller=ONEADMIN):
    return zone(caller, f"one.vn.{verb}", oid, TemplateArgument.parse(text), *more)


def shown(zone, oid, path, caller=ONEADMIN) -> list[str]:
    """The texts at an XPath of the network."""
    return etree.fromstring(zone(caller, "one.vn.info", oid, False)).xpath(f"{path}/text()")
