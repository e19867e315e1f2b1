"""Templates as people type, paste and save them."""

import gzip
import io

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from oned.base import textfiles
from oned.base.errors import TemplateError
from oned.template import Attribute, Template, Vector

CONTROLS = "\r\x7f\x85\x9b\u202e\u2066\ufeff"
PIECES = [*"\\\"'\u201c\u201d #=,[]\n\t\xa0\u200bx1é😀", *CONTROLS, '\\"', ":=", " B=1 ", "\\u005c"]
NAMES = st.sampled_from("ABC")
VALUES = (
    st.lists(st.sampled_from(PIECES), max_size=5)
    .map("".join)
    .flatmap(lambda text: st.sampled_from([text, text + "\\"]))
)
ATTRIBUTES = st.builds(Attribute, NAMES, VALUES | st.dictionaries(NAMES, VALUES).map(Vector))


@given(st.lists(ATTRIBUTES, max_size=6))
@example([Attribute("A", "x y\\"), Attribute("B", " EMULATOR=x #")])
@example([Attribute("A", '"x\\'), Attribute("B", "'x\\"), Attribute("C", Vector())])
def test_any_value_round_trips_as_printable_text(attributes):
    template = Template(attributes)
    text = template.to_text()
    assert not set(text) & set(CONTROLS)
    assert Template.parse(textfiles.decode(text.encode())) == template
    assert Template.parse(text, literal=True) == template


@pytest.mark.parametrize(
    "text",
    [
        '\ufeffA="x #y"\r\nV=[B=1]\r\n',
        'A\xa0=\xa0"x #y"\xa0\nV\u202f= [\n\xa0\xa0B=1\u200b\xa0]',
        "A='x #y' V=[B='1']",
        "A=\u201cx #y\u201d V=[B=\u20181\u2019]",
        "A=\u201ex #y\u201c V=[B=\xab1\xbb]",
        'A=\u201cx #y" V=[B=1, B=1#again\n]',
        "\ufeff\r\n <T><A>x #y</A><V><B>1</B></V></T>",
        '\n<?xml version="1.0" encoding="UTF-16"?><T><A>x #y</A><V><B>1</B></V></T>',
        '<T xmlns="urn:one"><A type="str">x #y</A>\xa0<V><B>1</B></V></T>',
    ],
)
def test_text_is_read_as_meant(text):
    assert Template.parse(text) == Template.parse('A="x #y" V=[B=1]')


def test_any_number_of_comments_is_skipped():
    assert Template.parse("# A=0\n" * 1000 + "A=1").line("A") == 1001


def test_quotes_inside_a_value_stay():
    assert Template.parse("A=\"'x'\" A=it's A='\"x\"'").values("A") == ["'x'", "it's", '"x"']


def test_configuration_files_keep_their_values():
    assert Template.parse("A='x' A='y A=a#b", literal=True).values("A") == ["'x'", "'y", "a"]


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ('A="x\u201d\nB="y"', "typographic quotes"),
        ('A="x\u201d', "typographic quotes"),
        ('A="C:\\"\nB="y"', "A backslash escapes the quote"),
        ('A:="C:\\dir"', "valid JSON string"),
        ('A:="\\u001b"', "U+001B"),
        ("A\uff1d1", "FULLWIDTH EQUALS SIGN"),
        ("URL=a#b", "# would cut off the value of URL"),
        ("V=[PASSWD=12#ab\n]", "# would cut off the value of PASSWD"),
        ("<NAME>x</NAME>", "NAME has text where elements are expected"),
        ("<T><V>x<A>1</A></V></T>", "V has text where elements are expected"),
        ("<T><V><A><B>1</B></A></V></T>", "A is in a vector"),
        ("\n\n<T><A>1</A>B=2</T>", "Line 3: the text after A"),
        ('<T><MEMORY unit="GiB">2</MEMORY></T>', 'attribute "unit" of MEMORY'),
        ("<T>\n<A>a & b</A></T>", "line 2"),
    ],
)
def test_a_refusal_names_the_cause(text, cause):
    with pytest.raises(TemplateError) as caught:
        Template.parse(text)
    assert cause in str(caught.value)


@pytest.mark.parametrize("mark", ["", "\ufeff"])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be"])
def test_unicode_files_are_decoded(mark, encoding):
    assert textfiles.decode(f"{mark}A=ü\r\nB=😀\r".encode(encoding)) == "A=ü\nB=😀\n"


@pytest.mark.parametrize("encoding", ["latin-1", "utf-8"])
def test_xml_may_declare_its_encoding(encoding):
    text = '<?xml version="1.0" encoding="ISO-8859-1"?><T><A>ü</A></T>'
    assert Template.parse(textfiles.decode(text.encode(encoding))).get("A") == "ü"


@pytest.mark.parametrize(
    ("content", "cause"),
    [
        (b"A=1\r\nB=\xfc", "line 2 is not valid UTF-8"),
        (b"\xef\xbb\xbfA=1\n\n\xfc", "line 3 is not valid UTF-8"),
        (b'<?xml version="1.0"?>\n<T>\xfc</T>', "line 2 .* Latin-1"),
        ("A=1\nB=2".encode("utf-16")[:-1], "line 2 is not valid UTF-16"),
        (gzip.compress(b"A=1", mtime=0), "compressed"),
        (b"A" * 41, "larger than 40 bytes"),
    ],
)
def test_other_files_are_refused(content, cause):
    with pytest.raises(textfiles.NotText, match=cause):
        textfiles.read_stream(io.BytesIO(content), 40)


@pytest.mark.parametrize(
    ("text", "meant", "note"),
    [
        ("A='x\nB='y'", 'A="\'x" B=y', "The quote that begins A has no partner"),
        ("V=[A=1, a=2]", "V=[A=1]", "V has two different values for A"),
        ("<T><V><A>1</A><a>2</a></V></T>", "V=[A=1]", "V has two different values for A"),
    ],
)
def test_ambiguous_text_is_read_as_in_opennebula_with_a_note(text, meant, note):
    template = Template.parse(text)
    assert template == Template.parse(meant)
    assert [each[: len(note)] for each in template.notes] == [note]
