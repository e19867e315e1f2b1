"""A VM's templates are cut out before its body is parsed; no text may confuse that."""

import pytest

from oned.model.pools.markup import element_at
from oned.model.pools.xml import Body
from oned.template import Template
from oned.template.xml import element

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


@pytest.mark.parametrize(
    "text", [*TEXTS, "A=[A=1]", 'A=[A="</A>", B="<A>"]', 'A="</A>"', 'A=[A=""]']
)
def test_attributes_are_skipped_whole(text):
    for attribute in Template.parse(text):
        stored = element(attribute.name, attribute.value)
        name, span = element_at(f" {stored}{stored}", 1)
        assert (name, span[3]) == (attribute.name, 1 + len(stored))
