"""Every XML-RPC method of OpenNebula exists. ``test_method_effects`` calls them."""

from oned.resources.catalogue import all_methods
from tests.oned.resources.support.opennebula_methods import OPENNEBULA
from tools.docs.calls import OWN


def test_all_methods_are_registered():
    assert OPENNEBULA - set(all_methods().names()) == set()


def test_exactly_the_methods_that_opennebula_lacks_are_marked():
    registry = all_methods()
    names = {name for name in registry.names() if name.startswith("one.")}
    assert {name for name in names if registry.get(name).help.endswith(OWN)} == names - OPENNEBULA
