"""Reading and splicing without a parser agree with the parser, whatever form a body has."""

import random
import re
from dataclasses import replace

import pytest
from lxml import etree

from oned.model.access.permissions import Lock
from oned.model.pools import xml
from oned.model.pools.objects import MODELS
from oned.model.pools.paths import BodyFields, BodyPath
from oned.resources import catalogue  # noqa: F401  # imports every kind
from oned.resources.images import Image
from oned.resources.vm_sets.backupjobs.model import BackupJob
from oned.resources.vms.model import Vm
from oned.template import Template

KINDS = sorted((model.KIND for model in MODELS.values()), key=lambda kind: kind.root)


def some_text(rng, kind, names):
    pieces = ["7", "]", "]]", "]]>", "<![CDATA[", "&", "\r", "é", f"</{kind.root}>"]
    pieces += [form.format(it) for it in names for form in ("<{}>", "</{}>", "<{}/>")]
    return "".join(rng.choices(pieces, k=rng.randrange(6)))


def some_element(rng, kind, name, names, depth):
    """Any XML: the reader must not depend on what a server usually writes."""
    if depth and rng.random() < 0.6:
        inner = [some_element(rng, kind, it, names, depth - 1) for it in rng.choices(names, k=3)]
        return f"<{name}>{''.join(inner)}</{name}>"
    text = some_text(rng, kind, names)
    inner = rng.choice(["", "12", xml.cdata(text), xml.cdata(text), xml.escape(text), "&#233;"])
    return f"<{name}>{inner}</{name}>" if inner or rng.random() < 0.5 else f"<{name}/>"


def some_body(rng, kind, names):
    """With missing and unknown elements, and sometimes in another order."""
    parts = [
        some_element(rng, kind, each.tag, names, 2 if each.tag in names else 0)
        for each in kind.elements
        for _ in range(rng.choice([0, 1, 1, 1, 1, 1, 1, 1 + each.is_repeated]))
    ]
    if rng.random() < 0.1:
        rng.shuffle(parts)
    if rng.random() < 0.3:
        parts.append(some_element(rng, kind, "FUTURE", names, 2))
    return f"<{kind.root}>{''.join(parts)}</{kind.root}>"


def canonical(element):
    return etree.tostring(etree.fromstring(element) if isinstance(element, str) else element)


@pytest.mark.parametrize("kind", KINDS, ids=lambda kind: kind.root)
def test_a_path_finds_and_replaces_what_the_parser_finds(kind):
    rng, tags = random.Random(kind.root), [each.tag for each in kind.elements]
    repeated = [each.tag for each in kind.elements if each.is_repeated]
    for tag in (*rng.sample(tags, 2), *tags[-3:]):
        names = [tag, "TEMPLATE", rng.choice(tags)]
        steps = [tag, *rng.choices(names, k=2)]
        texts = ["/".join(steps[:count]) for count in (1, 2, 3)]
        paths = [(it, BodyPath(of, it)) for it in texts for of in (kind, None)]
        for _ in range(12):
            body = some_body(rng, kind, names)
            root = etree.fromstring(body)
            for text, path in (*paths, (f".//{tag}", BodyPath(None, f"**/{tag}"))):
                found = root.findall(text)
                values = [it.text for it in found if it.text]
                assert list(path.texts(body)) == values, (text, body)
                assert path.text(body) == next(iter(values), ""), (text, body)
                if not text.startswith("."):
                    own = [it for it in map(canonical, path.elements(body)) if it[-2:] != b"/>"]
                    assert own == [it for it in map(canonical, found) if it[-2:] != b"/>"]
            if tag in repeated:
                continue
            if (first := root.find(tag)) is not None:
                first.insert(0, etree.Element("A"))
                first.append(etree.Element("Z"))
                first.text, first[0].tail = None, first.text
            assert canonical(paths[0][1].insert(body, first="<A/>", last="<Z/>")) == canonical(root)


@pytest.mark.parametrize("text", ["a", "", "a]", "<A>b</A>", "a&b", "a]]>b", "a\rb"])
@pytest.mark.parametrize("encode", [xml.cdata, xml.escape])
def test_texts_at_any_depth_are_decoded(text, encode):
    body = f"<R><A><A>{encode(text)}</A></A><B>{encode(text)}</B><A>1</A></R>"
    expected = [it.text for it in etree.fromstring(body).iter("A") if it.text]
    assert BodyPath(None, "**/A").texts(body) == expected


VM = Vm(oid=3, name="a", stime=5, state=3, lcm_state=18, sched_actions={2, 11})
MARKUP = Template.parse('STATE=9 A="<STATE>8</STATE><MONITORING/>" LOCK=[LOCKED=4]')


@pytest.mark.parametrize(
    "changes",
    [{}, {"name": "a&<b>"}, {"lock": Lock(1, 2, 3)}, {"unknown_xml": "<NEW><STATE/></NEW>"}],
    ids=str,
)
def test_fields_have_the_values_of_the_parsed_object(changes):
    vm = replace(VM, spec=MARKUP, template=MARKUP, **changes)
    fields = BodyFields(Vm.KIND, "NAME", "PERMISSIONS", "STATE", "LOCK", "SCHED_ACTIONS")
    assert fields.read(vm.body()) == [vm.name, vm.permissions, 3, vm.lock, {2, 11}]
    new = BodyFields(Vm.KIND, "STATE", "STIME").replace(vm.body(), "<STATE>3</STATE>", "<STIME/>")
    assert new == vm.body().replace("<STIME>5</STIME>", "<STIME/>")


def test_an_element_that_a_release_did_not_store_is_not_found_in_a_template():
    forged = "</USER_TEMPLATE><BACKUPS><BACKUP_CONFIG><BACKUP_JOB_ID><![CDATA[3"
    vm = replace(VM, template=Template.parse(f'BACKUPS=[BACKUP_CONFIG=1] Z="{forged}"'))
    body = vm.body().replace("<BACKUPS><BACKUP_CONFIG/><BACKUP_IDS/></BACKUPS>", "")
    assert BodyPath(Vm.KIND, "BACKUPS").first(body) is None
    assert BodyPath(Vm.KIND, "BACKUPS/BACKUP_CONFIG/BACKUP_JOB_ID").number(body) == -1


@pytest.mark.parametrize("kind", KINDS, ids=lambda kind: kind.root)
def test_a_usual_form_is_that_of_its_own_element(kind):
    for each in kind.elements:
        if each.usual:
            assert f"<{each.tag}>" in each.usual.pattern.replace("/>", ">")
            assert re.compile(each.usual.pattern).groups == 1


def test_an_undeclared_element_is_refused():
    with pytest.raises(ValueError, match="VM declares no element BACKUP"):
        BodyPath(Vm.KIND, "BACKUP/MODE")


def test_a_body_that_is_cut_off_is_refused():
    body = replace(VM, spec=MARKUP).body().partition("</TEMPLATE>")[0]
    with pytest.raises(ValueError, match="TEMPLATE has no end"):
        BodyPath(Vm.KIND, "BACKUPS").first(body)


def test_sql_reads_only_what_no_users_markup_precedes():
    assert "<PRIORITY>" in BodyPath(BackupJob.KIND, "PRIORITY").number_in_sql("body")
    for kind, path in ((Image.KIND, "SIZE"), (Vm.KIND, "EGID"), (Vm.KIND, "LOCK/TIME")):
        with pytest.raises(ValueError, match="SQL cannot tell"):
            BodyPath(kind, path).number_in_sql("body")


def test_copies_of_a_shared_object_are_independent():
    body = Image(oid=1, name="a", template=Template.parse("A=1 A=2"), clones={3}).body()
    first = Image.parse(body)
    first.template.add("A", "3")
    first.clones.add(4)
    first.vms.add(5)
    assert Image.parse(body).body() == body
    assert not Image.parse(body).vms
