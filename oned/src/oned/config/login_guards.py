"""Makes sure that a mistake in oned.conf does not leave logins unprotected.

The settings here are off by default, so the default is no safe fallback. If one is invalid,
misspelt, misplaced or given two values, the server starts with a strict reading, and ``oned check``
fails.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, fields, replace
from typing import Any

from oned.config import names
from oned.config.declarations import METADATA, Single
from oned.config.findings import Findings
from oned.config.oidc import UNCLEAR_CLAIM
from oned.config.settings import Config
from oned.template import Template, Vector
from oned.template.text import repeated_item
from oned.template.types import bare


@dataclass(frozen=True, slots=True)
class _Guard:
    """A setting that protects logins.

    Attributes:
        holder: the field of ``Config`` that has its section, or "" for a top-level setting.
        field: the dataclass field that declares it.
        synonyms: a pattern for names that stand for it, but are not spelt like it.
        fallback: applies if a value cannot be read, or if texts conflict. Among numbers, the
            largest applies.
    """

    holder: str
    field: str
    synonyms: str
    fallback: int | str


_GUARDS = {
    "MIN_PASSWORD_LENGTH": _Guard("", "min_password_length", "PASS.*LEN|LEN.*PASS", 64),
    # Only an hour, because browsers would remember a wrong guess.
    "API_TLS/HSTS_MAX_AGE": _Guard("api_tls", "hsts_seconds", "HSTS", 3600),
    # A guessed requirement could suspend accounts.
    "OIDC/REQUIRED_CLAIM": _Guard("oidc", "required_claim", "REQ.*CLAIM|CLAIM.*REQ", UNCLEAR_CLAIM),
}
LABELS = frozenset(_GUARDS)
OVERRULED_NOTES = frozenset(repeated_item(*label.split("/")) for label in LABELS if "/" in label)
"""The parser's warnings that the first of two values counts, which is untrue for these items."""


def fail_closed(values: dict[str, Any], attributes: Template, findings: Findings) -> None:
    """Give each misspelt, repeated or invalid login setting a strict value, and record a hazard.

    ``values`` has the arguments for ``Config``, and is changed.
    """
    for label, guard in _GUARDS.items():
        if not (mentions := list(_mentions(label, guard, attributes))):
            continue
        config = Config(**values)
        holder = getattr(config, guard.holder) if guard.holder else config
        declared = next(item for item in fields(holder) if item.name == guard.field)
        current = getattr(holder, guard.field)
        readings = [(line, _read(declared.metadata[METADATA], text)) for line, text in mentions]
        if not (lines := [line for line, value in readings if value != current]):
            continue
        chosen = guard.fallback
        outcome = "every single sign-on is refused"
        if isinstance(chosen, int):
            chosen = max(guard.fallback if value is None else value for _, value in readings)
            outcome = f"{declared.metadata[METADATA].kind.format(chosen)} applies"
        if guard.holder:
            values[guard.holder] = replace(holder, **{guard.field: chosen})
        else:
            values[guard.field] = chosen
        warning = f"{label} is invalid, misspelt, misplaced or repeated; {outcome}"
        findings.slip(lines[0], warning, is_hazard=True)


def _mentions(label: str, guard: _Guard, attributes: Template) -> Iterator[tuple[int, str | None]]:
    """Yield the line and text of each place that may be meant to set ``guard``.

    The text is None for a vector, and for a repeated item, whose value the parser has dropped.
    """
    name = label.rpartition("/")[2]

    def is_meant(key: str) -> bool:
        return bool(re.search(guard.synonyms, key) or names.closest(key, [name]))

    for attribute, value, line in attributes:
        if attribute in names.UNUSED:
            continue
        if is_meant(attribute):
            yield line, value if isinstance(value, str) else None
        elif isinstance(value, Vector):
            for key in filter(is_meant, value):
                yield value.line(key) or line, value[key]
                if repeated_item(attribute, key) in attributes.notes:
                    yield line, None


def _read(declaration: Single, text: str | None) -> Any:
    """Parse a setting's text. Return None if it is invalid or None."""
    try:
        return None if text is None else declaration.kind.parse(bare(text))
    except ValueError:
        return None
