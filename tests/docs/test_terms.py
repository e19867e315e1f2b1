"""Each term is defined once: in bold in the glossary, or as *term* in a module's docstring."""

import re
from collections import defaultdict
from collections.abc import Iterable
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]

DOCSTRING = re.compile(r'(?:#.*\n|\n)*r?"""(.*?)"""', re.DOTALL)
CODE = re.compile(r"``.*?``")
TERM = re.compile(r"(?<![*\w])\*([A-Za-z][^*]*)\*(?![*\w])")
BOLD = re.compile(r"\*\*\[?([^]*]+)[^*]*\*\*")
SENTENCE_END = re.compile(r"(?<=\.) (?:- )?")
DEFINITION = re.compile(r"(An?|The|Its) .*\b(is|are) (an?|the|one) |To .* is to ")


@cache
def module_docstrings() -> dict[str, str]:
    """Return each module's docstring on one line, by path. Parsing them all would take seconds."""
    return {
        str(path.relative_to(ROOT)): " ".join(docstring[1].split())
        for path in sorted(ROOT.glob("o*/src/**/*.py"))
        if (docstring := DOCSTRING.match(path.read_text()))
    }


def singular(term: str) -> str:
    """Return the spelling that a term shares with its plural and its capitalised form."""
    return re.sub(r"(?<!s)s$", "", re.sub(r"ies$", "y", term.lower()))


def terms_of_modules() -> set[tuple[str, str]]:
    """Return each term with the path of a module that defines it."""
    return {
        (singular(term), path)
        for path, docstring in module_docstrings().items()
        for term in TERM.findall(CODE.sub("", docstring))
    }


def repeated(occurrences: Iterable[tuple[str, str]]) -> dict[str, list[str]]:
    """Return the texts that occur more than once, each with its places."""
    places = defaultdict(list)
    for text, place in sorted(occurrences):
        places[text].append(place)
    return {text: where for text, where in places.items() if len(where) > 1}


def test_no_term_is_defined_in_two_modules() -> None:
    terms = terms_of_modules()
    assert ("draft", "oned/src/oned/__init__.py") in terms
    assert not repeated(terms), "define it in the package of its users, or qualify each meaning"


def test_no_definition_is_repeated_without_its_asterisks() -> None:
    definitions = [
        (sentence, path)
        for path, docstring in module_docstrings().items()
        for sentence in SENTENCE_END.split(docstring.replace("*", ""))
        if DEFINITION.match(sentence)
    ]
    assert definitions
    assert not repeated(definitions)


def terms_of_glossary() -> list[tuple[str, str]]:
    """Return each term that the glossary sets in bold, with the number of its line."""
    lines = (ROOT / "docs/reference/glossary.md").read_text().splitlines()
    return [
        (singular(term), f"glossary.md:{number}")
        for number, line in enumerate(lines, 1)
        for term in BOLD.findall(line)
    ]


def test_the_glossary_defines_each_term_once() -> None:
    terms = terms_of_glossary()
    assert "sealed backup" in dict(terms)
    assert not repeated(terms), "give each meaning a qualified name"


def test_no_module_defines_a_term_of_the_glossary() -> None:
    assert not repeated([*terms_of_modules(), *dict(terms_of_glossary()).items()])
