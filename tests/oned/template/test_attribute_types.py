"""A value means what its author obviously meant, or is refused."""

from contextlib import suppress

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from oned.template import Template, types
from oned.template.schema import InvalidAttribute, Repeated, Schema, near_miss

FORMS = [
    (types.BOOLEAN, "YES", ["yes", "“YES”", "'YES'", "YES\u00a0", "True", "1", "on"], ["2", "ja"]),
    (types.BOOLEAN, "NO", ["No ", "false", "0", "off", "n"], ["not", "'no"]),
    (types.Integer(), "2000", ["+2000", "2000.0", "2e+03"], ["2.000", "2,000", "2_0", "1.5", "-1"]),
    (types.Number(positive=True), "0.125", [".125", "0.1250"], ["0", "nan", "inf", "0,5", "1e99"]),
    (types.Size(), "1536", ["1536", "1.5G", "1.5 gb", "1536Mi"], ["1500K", "1.5", "G", "9P"]),
    (types.Size(unit="KB"), "2048", ["2M", "2097152B"], ["2X"]),
    (types.Choice("raw", later=("vmdk",)), "raw", ["RAW", " 'raw' "], ["vmdk", "rav"]),
    (types.Unsupported("YES"), "YES", ["true"], ["no"]),
    (types.MASK, "255.255.252.0", ["/22", "22"], ["24x", "33", "0.0.3.255", "255.0.255.0"]),
    (types.MAC, "02:00:0a:00:00:01", ["2:0:A:0:0:1", "02-00-0A-00-00-01"], ["02:00:0a"]),
    (types.IP, "2001:db8::1", ["2001:DB8:0::1"], ["fe80::1%eth0", "192.0.2.010", "1"]),
    (
        types.ListOf(types.Integer(), most=2),
        "1,2",
        ["1 2", "'1'; '2'", "“1, 2,”"],
        ["1,x", "1 2 3"],
    ),
]


@pytest.mark.parametrize(("kind", "meant", "spellings", "refused"), FORMS)
def test_spellings(kind, meant, spellings, refused):
    assert {kind.format(kind.parse(text)) for text in spellings} == {meant}
    for text in refused:
        with pytest.raises(types.BadValue):
            kind.parse(text)
        assert kind.read(text, "default") == "default"


@settings(deadline=None, max_examples=100)
@given(st.text("0129.-+eGKy/:, '“²٣", max_size=6))
def test_formatting_keeps_the_meaning(text):
    for kind, *_ in FORMS:
        with suppress(types.BadValue):
            value = kind.parse(text)
            assert kind.read(kind.format(value), value if not value else None) == value


SCHEMA = Schema(
    {
        "LIMIT_MB": types.Size(),
        "PCI": types.UNSUPPORTED,
        "DISK": Repeated(Schema({"SIZE": types.Size()}, closed=True), most=2),
    },
    guarded=("LIMIT_MB",),
)


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("LIMIT_MB=x", "LIMIT_MB must be a whole number of MB"),
        ("LIMIT_MB=[A=1]", "not a vector"),
        ("LIMT_MB=1", "Did you mean LIMIT_MB"),
        ("PCI=[VENDOR=1]", "PCI is not supported yet"),
        ("DISK=x", "DISK must be a vector"),
        ("DISK=[SIZE=1] DISK=[COLOUR=x]", "DISK 1: Unknown attribute COLOUR. Known are SIZE"),
        ("DISK=[SIZE=1] " * 3, "2 at most"),
    ],
)
def test_a_value_is_refused_unless_it_is_stored(text, reason):
    with pytest.raises(InvalidAttribute, match=reason):
        SCHEMA.check(Template.parse(text))
    SCHEMA.check(Template.parse(f"{text} NOTE=new"), Template.parse(text))


def test_a_value_that_did_not_count_is_checked_when_it_comes_first():
    stored = Template.parse("LIMIT_MB=1 LIMIT_MB=x")
    SCHEMA.check(stored)
    assert list(SCHEMA.warnings(stored)) == [
        "LIMIT_MB is given more than once: the first one counts."
    ]
    assert not list(SCHEMA.warnings(Template.parse("LIMIT_MB=1G LIMIT_MB=1024")))
    with pytest.raises(InvalidAttribute, match="LIMIT_MB must be"):
        SCHEMA.check(Template.parse("LIMIT_MB=x"), stored)


@pytest.mark.parametrize(
    ("kind", "text", "value", "warning"),
    [
        (types.BOOLEAN.lenient(), "maybe", "", "A is ignored: it must be YES or NO."),
        (types.BOOLEAN.lenient("NO"), "maybe", "NO", "A is read as NO: it must be YES or NO."),
        (types.IP.tolerating(types.TEXT), "ns", "ns", "A is used as written, but should be an IP"),
        (types.HINT, "7", "7", "A is not supported yet, and has no effect."),
    ],
)
def test_a_declaration_says_what_becomes_of_a_bad_value(kind, text, value, warning):
    schema, values = Schema({"A": kind}), {"A": text}
    schema.check(values)
    assert schema.canonical(values) == {"A": value}
    assert [line[: len(warning)] for line in schema.warnings(values)] == [warning]
    assert kind.read(text, None) is None


def test_leniency_does_not_spread():
    types.BOOLEAN.lenient()
    narrow = Schema({"A": types.BOOLEAN, "B": types.Integer(0, 1).tolerating(types.Integer(0, 9))})
    for values in ({"A": "maybe"}, {"B": "10"}):
        with pytest.raises(InvalidAttribute):
            narrow.check(values)


def test_near_misses():
    slips = ("LIMITMB", "LIMIT_GB", "LMIIT_MB", "LIMITS_MB", "ILMIT_MB", "IMIT_MB")
    assert {near_miss(name, ["LIMIT_MB"]) for name in slips} == {"LIMIT_MB"}
    assert {near_miss(name, ["LIMIT_MB"]) for name in ("LIMIT", "_", "LABELS")} == {None}
