"""The check that only the reader searches stored XML."""

import pytest

from tools import body_searches

SEARCHES = [
    'body.partition("<TEMPLATE>")',
    'body.rsplit("<MONITORING/>", 1)',
    'body.replace(f"<{name}>", "")',
    'body.index("<" + name + ">")',
    'body.find("</%s>" % name)',
    'body.find("<{}>".format(name))',
    'body.rindex("</")',
    'body.count("]]>")',
    'body.startswith(("<VM>", "<HOST>"))',
    'data.find(b"<![CDATA[")',
    '"<SERVICE_ID>" not in body',
    'any(f"<{it}>" in body for it in names)',
    'any(it in body for it in ("<A>", "<B>"))',
    'RECORDS = "<HISTORY_RECORDS>"; body.split(RECORDS)',
    'a, b = f"<{tag}>", f"</{tag}>"; body.find(b)',
    r're.compile(r"<TIME>([0-9]+)<")',
    r're.findall(r"<(\w+)>([01])<", body)',
    r're.search(r"<(?:UID|GID)>(\d+)", body)',
    r're.compile(r"<[A-Z]+>")',
    r'VALUE = r"<!\[CDATA\["; re.compile(f"{VALUE}(.*)")',
    '"SELECT oid FROM vm_pool WHERE instr(body, ?)"',
    '"SELECT substr(j.body, 5) FROM backupjob_pool j"',
    '"SELECT instr(CAST(body AS BLOB), ?) FROM vm_pool"',
    '"SELECT text FROM (SELECT CAST(body AS BLOB) AS text FROM vm_pool)"',
    'f"SELECT oid FROM {table} WHERE body LIKE ?"',
    '''"SELECT oid FROM vm_pool WHERE body NOT GLOB '*a*'"''',
    '''"SELECT instr(text, '<PRIORITY>') FROM copies"''',
]
OTHERS = [
    'f"<NAME>{name}</NAME>"',
    'template.replace("NAME", "<NAME>")',
    'text.replace("<", "&lt;")',
    '"]]>" in value',
    'value.replace("]]>", "]] >")',
    'reply.rindex(b"</fault>")',
    'b"<ListBucketResult" in page',
    r're.compile(r"(?P<NAME>\w+)(?<!A)")',
    'element.find("TEMPLATE/DISK")',
    'path.replace(body, "<MONITORING/>")',
    '"SELECT length(CAST(body AS BLOB)) FROM vm_pool"',
    '"SELECT name FROM open_orders WHERE body LIKE ?"',
    '"The body, like all others, is kept"',
]


@pytest.mark.parametrize("code", SEARCHES)
def test_a_search_is_found(code):
    assert len(body_searches.searches(code)) == 1


@pytest.mark.parametrize("code", OTHERS)
def test_other_code_passes(code):
    assert body_searches.searches(code) == []


def test_an_exception_covers_only_its_name_and_must_be_needed(tmp_path):
    (tmp_path / "a.py").write_text('A = x.find("<A>")\ndef b():\n    return x.find("<B>")\n')
    (tmp_path / "agent").mkdir()
    (tmp_path / "agent/c.py").write_text('x.find("<C>")')
    search, unused = body_searches.complaints(tmp_path, {"a.py:A": "why", "a.py:gone": "why"})
    assert search.startswith(f"{tmp_path}/a.py:3: find() looks for markup. Use ")
    assert unused.startswith("a.py:gone searches nothing")
