"""A syntax error says what to type, and never repeats a value."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from oned.base.errors import TemplateError
from oned.resources.vms.attributes.requirements import expressions
from oned.template import Template, ranks
from oned.template.types import BadValue

QUOTE = "put the whole value in double quotes"


def refusal(text: str) -> TemplateError:
    with pytest.raises(TemplateError) as raised:
        Template.parse(text)
    return raised.value


@pytest.mark.parametrize(
    ("text", "hint"),
    [
        ("NAME = my vm\nCPU = 1", f'In line 1, {QUOTE}: NAME = "…"'),
        ("CPU = 1\r\nLABEL = my big vm", f'In line 2, {QUOTE}: LABEL = "…"'),
        ("DISK = [ IMAGE = my image, SIZE = 1 ]", f'{QUOTE}: IMAGE = "…"'),
        ("KEY = ssh-rsa AAAA== me@host", f'{QUOTE}: KEY = "…"'),
        ("SCHED_REQUIREMENTS = ID = 1", QUOTE),
        ("GROUPS = 0,100", QUOTE),
        ("NIC = [ DNS = 10.0.0.1, 10.0.0.2 ]", f'{QUOTE}: DNS = "…"'),
        ("NAME web\nCPU = 1", 'In line 1, put "=" after the name'),
        ("CPU = 1\nDISK [ SIZE = 1 ]", 'In line 2, put "=" after the name'),
        ("CPU == 1", 'Write a single "="'),
        ("MY-NAME = 1", "only letters, digits and _"),
        ('NAME = "web\nCPU = 1', "End the value with a straight double quote"),
        ('LABEL = "web\nCPU = "1"', 'In line 1, end the value with a double quote: LABEL = "…"'),
        ('LABEL = "the "best" one"', 'Write \\" for a quote inside a value'),
        ("NAME = \u201cmy vm\nCPU = 1", "typographic quotes"),
        ("CPU = 1\nDISK = [ SIZE = 1", 'Close the vector that begins in line 2 with "]"'),
        ("DISK = [ SIZE = 1\nNIC = [ IP = x ]", 'Close the vector that begins in line 1 with "]"'),
        ("DISK = [\n SIZE = 1\n TYPE = fs ]", "In line 2, put a comma after the value of SIZE"),
        ("DISK = [ SIZE = 1,\n]", 'Remove the comma before "]"'),
        ("DISK = [ SIZE = ]", 'An empty one is ""'),
        ("DISK =\n[ SIZE = 1 ]", 'Write "[" on the line of its name'),
        ("DISK = { SIZE = 1 }", "square brackets"),
        ('LABELS = ["a", "b"]', 'a list as NAME = "a,b"'),
        ("CPU = 1, MEMORY = 64", "Remove the comma"),
        ("NAME = 'web'\nCPU: 1", 'In line 2, write "=" instead of ":"'),
        ('{"NAME": "web"}', "not a JSON or YAML file"),
        ('NAME = "web";', 'Remove the ";"'),
        ("CPU=1;MEMORY=64", 'Remove the ";"'),
        ("DISK = [ SIZE = 1; TYPE = fs ]", 'with "," instead of ";"'),
        ("// A VM\nCPU = 1", 'Begin a comment with "#"'),
    ],
)
def test_a_syntax_error_says_what_to_type(text, hint):
    error = refusal(text)
    assert str(error).startswith("Parse error: syntax error, ")
    assert hint in str(error)
    assert hint in error.reason


@pytest.mark.parametrize(
    "value",
    ["SECRET SECRET", "SECRET SECRET=SECRET SECRET", '"SECRET', "SECRET,SECRET", "x SECRET:"],
)
@pytest.mark.parametrize("form", ["PASSWD = {}\nPORT = 1", "DB = [ PASSWD = {} ]"])
def test_a_hint_repeats_no_part_of_a_value(form, value):
    assert "SECRET" not in str(refusal(form.format(value)))


@settings(max_examples=50)
@given(st.text('Aa1 \n=,[]";:{\\', max_size=12))
def test_every_syntax_error_has_a_hint(text):
    try:
        Template.parse(text)
    except TemplateError as error:
        assert "syntax error" not in str(error) or ". " in str(error)  # noqa: PT017


@pytest.mark.parametrize(
    ("text", "hint"),
    [
        ("ID = 1 && ID = 2", "a single & or |"),
        ("ID = 1 OR ID = 2", "a single & or |"),
        ("ID == 1", "a single ="),
        ("FREE_CPU >= 4", "write A > 3"),
        ("ID = 1, 2", "as in ID = 1 | ID = 2"),
        ("NAME = 'a'", "straight double quotes"),
        ('NAME = "a', "Close each value"),
        ('(NAME = "a && b)"', 'Give each "(" its ")"'),
        ("NAME = kvm*", "quotes around a value"),
    ],
)
def test_a_malformed_requirement_says_what_to_type(text, hint):
    with pytest.raises(expressions.ExpressionError, match=r"^unexpected ") as raised:
        expressions.parse(text)
    assert hint in str(raised.value)


@pytest.mark.parametrize(
    ("text", "hint"),
    [("(A + 1", 'its ")"'), ("A > 1", "belongs in the requirements"), ("A B", "+ - * /")],
)
def test_a_malformed_rank_says_what_to_type(text, hint):
    with pytest.raises(BadValue) as raised:
        ranks.parse(text)
    assert hint in str(raised.value)


def test_a_hint_about_another_line_than_the_error_says_so():
    error = str(refusal("DISK = [\n SIZE = 1\n TYPE = fs ]"))
    assert "at line 3" in error
    assert "The cause is on an earlier line. In line 2, put a comma" in error
    assert "earlier" not in str(refusal("DISK = [ SIZE = 1 TYPE = fs ]"))
