"""A VM's templates are cut out before its body is parsed; no text may confuse that."""

import pytest

from oned.model.pools.xml import Body
from oned.template import Template

TEXTS = [
    "",
    "A=1",
    "TEMPLATE=1",
    "USER_TEMPLATE=[TEMPLATE=1]",
    'A="<TEMPLATE><CPU>9</CPU></TEMPLATE>"',
    'A="<USER_TEMPLATE>" B=[C="</USER_TEMPLATE>"]',
    'A="</TEMPLATE></USER_TEMPLATE>"',
    """A="<TEMPLATE cut=''/><TEMPLATE>" """,
]


@pytest.mark.parametrize("first", TEXTS)
@pytest.mark.parametrize("second", TEXTS)
def test_tags_in_values_stay_text(first, second):
    given = {"TEMPLATE": Template.parse(first), "USER_TEMPLATE": Template.parse(second)}
    inner = "".join(it.to_xml(name) if it.count() else f"<{name}/>" for name, it in given.items())
    body = Body(f"<VM>{inner}<ID>7</ID></VM>", has_vm_templates=True)
    assert {name: body.template(name) for name in given} == given
    assert body.integer("ID") == 7
