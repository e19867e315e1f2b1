"""A template costs bounded work, whatever its form, and so does what it is merged into."""

import pytest

from oned.base.errors import TemplateError
from oned.template import Template
from oned.template.attributes import NAME_LENGTH_MAX, NAMES_MAX
from oned.template.markup import has_more_tags
from oned.template.text import _TextParser
from oned.template.xml import _read_any, parse_stored

MANY = NAMES_MAX // 2


@pytest.mark.parametrize(
    ("attribute", "names"),
    [("A=1\n", 1), ("A=[B=1]\n", 2), ("<A>1</A>", 1), ("<A><B>1</B></A>", 2)],
)
def test_names_are_bounded_in_both_forms_items_included(attribute, names):
    most = NAMES_MAX // names
    whole = "<T>{}</T>" if attribute.startswith("<") else "{}"
    assert len(Template.parse(whole.format(attribute * most))) == most
    with pytest.raises(TemplateError, match="4096 attributes at most"):
        Template.parse(whole.format(attribute * (most + 1)))


def test_append_does_not_exceed_the_bound_but_shrinks_what_did_before():
    template = Template.parse("".join(f"A{number}=1\n" for number in range(MANY)))
    other = "".join(f"B{number}=1\n" for number in range(MANY))
    template.merge(Template.parse(other))
    with pytest.raises(TemplateError, match="attributes at most"):
        template.merge(Template.parse("C=1"))
    template = Template.stored(Template.parse(other))
    for number in range(2 * NAMES_MAX):
        template.add("OLD", str(number))
    template.merge(Template.parse("B1=2"))
    assert template.get("B1") == "2"


def test_lines_are_counted_forward_once(monkeypatch):
    """Counting from the start for each attribute made 390 KiB take 10 s."""
    counted = []
    line = _TextParser._line

    def watched(self, position):
        assert position >= self._counted[0]
        counted.append(position)
        return line(self, position)

    monkeypatch.setattr(_TextParser, "_line", watched)
    template = Template.parse('A=[B=1,\n C="x\ny"]\n' * 100)
    assert len(counted) == 300
    assert [template.attributes("A")[99].line] == [298]


def test_long_names_and_values():
    assert Template.parse("A" * NAME_LENGTH_MAX + "=1")
    with pytest.raises(TemplateError, match="256 characters at most"):
        Template.parse("A" * (NAME_LENGTH_MAX + 1) + "=1")
    long = "x" * 2000
    for good in ("\t\n é \U0001f600", "\x7f\x85"):
        assert Template.parse(f'A="{long}{good}"').get("A") == long + good
    for bad in ("\x01", "\x1f", "\ufffe", "\uffff", "\ud800", "]]>"):
        with pytest.raises(TemplateError):
            Template.parse(f'A="{long}{bad}"')


@pytest.mark.parametrize(
    ("data", "tags"),
    [
        (b"<a><b/></a>", 3),
        (b"<a><![CDATA[<b><b><b><b>]]></a>", 3),
        (b"<?xml ?><a><!-- <b><b> --></a>", 4),
        (b"<a><!-- <![CDATA[ --><b/><!-- ]]> --></a>", 5),
        (b"<a><!-->--><b/></a>", 4),
    ],
)
def test_tags_are_counted_but_not_what_is_only_text(data, tags):
    assert has_more_tags(data, tags - 1)
    assert not has_more_tags(data, tags)


def test_a_declared_encoding_hides_no_tags():
    hidden = '<?xml version="1.0" encoding="UTF-7"?><T>+ADw-A+AD4-1+ADw-/A+AD4-</T>'
    with pytest.raises(TemplateError, match="T has text where elements are expected"):
        Template.parse(hidden)
    latin = '<?xml version="1.0" encoding="ISO-8859-1"?><T><A>é</A></T>'
    assert Template.parse(latin).get("A") == "é"


def test_a_copy_and_its_original_grow_apart():
    original = Template.parse("A=1 A=2 A=3 B=1")
    copy = original.copy()
    for name in "AB":
        original.add(name, "original")
        copy.add(name, "copy")
    assert original == Template.parse("A=1 A=2 A=3 B=1 A=original B=original")
    assert copy == Template.parse("A=1 A=2 A=3 B=1 A=copy B=copy")


STORED = [
    *(f"<A><![CDATA[{it}]]></A>" for it in ("", "]", "]] >]]", "<B>", "a\r\nb\r", "<![CDATA[\n")),
    *("<V><V><![CDATA[1]]></V><K><![CDATA[</V>]]></K></V>", "<V></V>", "<V/>", "<V><K/></V>"),
    *("<A>&lt;</A>", "<A><![CDATA[a]]><![CDATA[b]]></A>", "<V><K>1</K></V>", " "),
]


@pytest.mark.parametrize("first", STORED)
def test_stored_attributes_are_read_as_an_xml_parser_reads_them(first):
    for text in (first + second for second in ("", *STORED)):
        assert parse_stored(text) == _read_any(text)


@pytest.mark.parametrize(
    "change", [lambda t: t.set("A", "2"), lambda t: t.add("B", "2"), lambda t: t.remove("A")]
)
def test_derived_values_are_shared_only_until_a_change(change):
    stored = "<A><![CDATA[shared]]></A>"
    first = Template.from_stored_xml(stored)
    second = first.as_stored()
    assert first == second
    first.derived["key"] = "value"
    for other in (second, first.copy()):
        assert other.derived == {"key": "value"}
        change(other)
        assert other.derived == {}
    assert first.as_stored().values("A") == first.values("A") == ["shared"]


@pytest.mark.parametrize(
    "text",
    [
        "<A><![CDATA[</A><B><![CDATA[x]]></A><B><![CDATA[y]]></B>",
        "<A><A><![CDATA[x]]></A><B><![CDATA[y]]></B></A>",
        "<A/><B><![CDATA[</A/>]]></B>",
        "<A><![CDATA[x]]></A> ",
    ],
)
def test_an_end_tag_inside_an_attribute_does_not_end_it(text):
    assert parse_stored(text) == _read_any(text)
