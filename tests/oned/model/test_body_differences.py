"""The comparison of stored bodies agrees with that of parsed templates."""

import random

import pytest

from oned.model.pools import differences
from oned.template import Template, Vector

NAMES = ["A", "AB", "B", "DISK", "NIC", "TEMPLATE", "USER_TEMPLATE", *"STUVWYZ"]
TEXTS = ["", "1", "2", "]", "a]]", "</A><B>", "<![CDATA[", "</TEMPLATE>", "<TEMPLATE>", "x" * 200]


def edited(rng, template, count):
    template = template.copy()
    for name in rng.choices(NAMES, k=count):
        if rng.random() < 0.6:
            template.remove(name)
        items = {item: rng.choice(TEXTS) for item in rng.sample(NAMES, rng.randrange(5))}
        if rng.random() < 0.8:
            template.add(name, rng.choice([rng.choice(TEXTS), Vector(items)]))
    return template


@pytest.mark.parametrize("tail", ["", "<AR_POOL><A><![CDATA[1]]></A></AR_POOL>"])
@pytest.mark.parametrize("tags", [("TEMPLATE",), ("TEMPLATE", "USER_TEMPLATE")])
def test_exactly_the_changed_attributes_are_named(tags, tail):
    rng = random.Random(f"{tags}{tail}")

    def body(state, templates):
        head = f"<PATH><![CDATA[<TEMPLATE>]]></PATH><STATE>{state}</STATE>"
        return (
            f"<VM>{head}{''.join(map(Template.to_xml, templates, tags, strict=False))}{tail}</VM>"
        )

    for _ in range(400):
        old = [edited(rng, Template(), rng.choice((0, 1, 2, 12, 20))) for _ in tags]
        new = [edited(rng, template, rng.randrange(3)) for template in old]
        state = rng.choice((1, 10))
        expected = {
            name
            for before, after in zip(old, new, strict=True)
            for name in NAMES
            if before.values(name) != after.values(name)
        }
        is_head_equal, names = differences.of_bodies(body(1, old), body(state, new), tags)
        assert (is_head_equal, sorted(names)) == (state == 1, sorted(expected)), (old, new)
