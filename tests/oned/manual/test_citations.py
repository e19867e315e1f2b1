"""Every page and section that a message cites is in the installed manual.

If this fails after a page or a heading was renamed, correct the citation in the named file.
"""

import re
from functools import cache
from pathlib import Path

from oned.manual import pages

ROOT = Path(__file__).parents[3]
_CITATION = re.compile(r"""(?:\bcite\(["']|'onezone manual )([\w/.#-]+)["']""")
_FILE_IN_A_STRING = re.compile(r"""^[^#\n]*?(?<!")"(?!")[^"\n]*docs/[\w/-]+\.md""", re.MULTILINE)


@cache
def sources() -> dict[str, str]:
    """Map the product's files that mention the manual to their text."""
    files = [*ROOT.glob("oned/src/**/*.py"), *ROOT.glob("operator/src/**/*.py")]
    files += ROOT.glob("charts/*/templates/NOTES.txt")
    texts = ((file, file.read_text()) for file in files)
    return {
        str(file.relative_to(ROOT)): text
        for file, text in texts
        if "manual" in text or "docs/" in text
    }


def exists(citation: str) -> bool:
    name, _, anchor = citation.partition("#")
    path = pages.find(name)
    return path is not None and (not anchor or anchor in pages.headings(path))


def test_cited_pages_and_sections_exist():
    cited = {
        (file, citation)
        for file, text in sources().items()
        for citation in _CITATION.findall(text)
        if citation != "NAME"
    }
    assert {file.split("/")[0] for file, _ in cited} == {"oned", "charts"}
    assert sorted(entry for entry in cited if not exists(entry[1])) == []


def test_no_message_names_a_file_of_the_repository():
    found = {
        file: lines
        for file, text in sources().items()
        if (lines := _FILE_IN_A_STRING.findall(text))
    }
    assert found == {}
