"""``one.system.config`` fits OpenNebula's schema, which is read from pyone's bindings."""

import inspect
import re

import pytest
from lxml import etree
from pyone import bindings
from pyone.bindings import supbind

from oned.base.errors import ConfigError
from oned.config import parse_config
from tests.oned.resources.support.decisions import ALICE, ONEADMIN

VALUES = ("", "AUTO", "true", "4.0", "0.5", "1e3", "-1", "'7'", "1G", "mySQL")


def typed_elements(binding=supbind.OPENNEBULA_CONFIGURATION, prefix=""):
    """Yield the path of each element that is not just any text."""
    for branch in inspect.getsource(binding._buildChildren).split("if nodeName_ == ")[1:]:
        path = prefix + branch.split("'")[1]
        if section := re.search(r"(\w+)\.factory", branch):
            yield from typed_elements(getattr(supbind, section[1]), f"{path}/")
        elif "gds_parse_string" not in branch or "self.validate_" in branch:
            yield path


def read(inventory, text, caller=ONEADMIN):
    inventory.config = parse_config(text)
    return inventory(caller, "one.system.config").encode()


def test_every_accepted_value_fits_the_schema(inventory):
    checked = set()
    for path in typed_elements():
        section, _, name = path.rpartition("/")
        for value in VALUES:
            if (section, value) == ("DEFAULT_COST", "0.5"):
                continue
            item = f'{name} = "{value}"'
            try:
                answer = read(inventory, f"{section} = [ {item} ]" if section else item)
            except ConfigError:
                continue
            root = etree.fromstring(answer)
            root[:] = root.findall(section or name)
            violations = supbind.GdsCollector_()
            supbind.OPENNEBULA_CONFIGURATION().build(root, gds_collector_=violations)
            assert not violations.get_messages(), item
            checked.add(path)
    assert {"FEDERATION/SERVER_ID", "IM_MAD/THREADS", "VM_MAD/LIVE_RESIZE"} <= checked


@pytest.mark.parametrize("caller", [ONEADMIN, ALICE])
def test_values_are_respelt_or_left_out(inventory, caller):
    text = "FEDERATION=[SERVER_ID=AUTO] GRPC_PORT=2634.0 IM_MAD=[NAME=kvm, THREADS=many]"
    shown = bindings.parseString(read(inventory, text, caller))
    assert shown.FEDERATION.SERVER_ID == 2
    assert shown.GRPC_PORT == 2634
    assert [(driver.NAME, driver.THREADS) for driver in shown.IM_MAD] == [("kvm", None)]


def test_a_fractional_price_stays_exact(inventory):
    """The schema has an integer here, but FireEdge computes its cost estimates from the value."""
    shown = etree.fromstring(read(inventory, "DEFAULT_COST=[CPU_COST=0.25]"))
    assert shown.findtext("DEFAULT_COST/CPU_COST") == "0.25"
