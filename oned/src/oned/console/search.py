"""Turns the text of a list's search box into a predicate on objects.

An object must match every *search term*: a word, or several in straight or curly double quotes.

- ``#17`` matches only that ID, and ``17`` also text that contains it.
- A complete IP address matches that address in any spelling, but no longer one.
- ``label:prod`` or ``label: prod`` matches that label, and nested ones such as ``prod/web``.
- Any other term matches text that contains it.
"""

import re
from collections.abc import Callable
from ipaddress import ip_address

_TERM = re.compile(r'(?:label:\s*)?(?:"[^"]*"|\S)+')
_QUOTES = re.compile('["“”„‟«»]')
_ID = re.compile(r"#?([0-9]{1,10})")
_DASHED_MAC = re.compile(r"(?:[0-9a-f]{2}-){5}[0-9a-f]{2}")
_LABEL = "label:"


def parse_id(text: str) -> int | None:
    """Return the ID in a text such as "17" or "#17", or None if it is anything else."""
    match = _ID.fullmatch(text.strip())
    return int(match[1]) if match else None


def canonical_address(text: str) -> str:
    """Return an IP address in its shortest spelling, or "" if ``text`` is not one."""
    try:
        return str(ip_address(text))
    except ValueError:
        return ""


def split_labels(text: str) -> list[str]:
    """Return the distinct labels in a comma-separated LABELS attribute."""
    return list(dict.fromkeys(filter(None, map(str.strip, text.split(",")))))


def mark_label(label: str) -> str:
    """Return a label as the searched text must contain it for a ``label:`` term to match."""
    return "\0" + _QUOTES.sub("", label).strip().replace("/", "\1") + "\1"


def predicate(search: str) -> Callable[[int, str], bool]:
    """Return a function that tests an object's ID and lower-case text against all terms."""
    terms = _TERM.findall(_QUOTES.sub('"', search.lower()))
    tests = [_term_test(term.replace('"', "")) for term in terms]
    if _QUOTES.search(search):  # The quotes may also be part of a name.
        literal = search.lower().strip()
        return lambda oid, text: literal in text or all(test(oid, text) for test in tests)
    if len(tests) == 1:  # all() takes three times as long.
        return tests[0]
    return lambda oid, text: all(test(oid, text) for test in tests)


def _term_test(term: str) -> Callable[[int, str], bool]:
    """Return a function that tests an object's ID and lower-case text against one term."""
    wanted_id = parse_id(term)
    if wanted_id is not None and term.startswith("#"):
        return lambda oid, _text: oid == wanted_id
    # "2001:db8::" is a valid address, but is typed as a prefix.
    if not term.endswith(":") and (address := canonical_address(term)):
        digit = "[0-9a-f:]" if ":" in address else "[0-9]"
        exact = re.compile(f"(?<!{digit}){re.escape(address)}(?!{digit})")
        return lambda _oid, text: address in text and exact.search(text) is not None
    if _DASHED_MAC.fullmatch(term):
        mac = term.replace("-", ":")
        return lambda _oid, text: mac in text or term in text
    part = mark_label(term.removeprefix(_LABEL)) if term.startswith(_LABEL) else term
    return lambda oid, text: part in text or oid == wanted_id
