"""Short forms of the calls on virtual networks."""

from lxml import etree

from oned.model.calls.template_argument import TemplateArgument
from tests.oned.resources.support.decisions import ONEADMIN


def vn(zone, verb, oid, text, *more, caller=ONEADMIN):
    return zone(caller, f"one.vn.{verb}", oid, TemplateArgument.parse(text), *more)


def shown(zone, oid, path, caller=ONEADMIN) -> list[str]:
    """The texts at an XPath of the network."""
    return etree.fromstring(zone(caller, "one.vn.info", oid, False)).xpath(f"{path}/text()")
