"""Validates ``spec.config`` and turns it into a flat list of settings.

Messages end up in the status and in logs, so they never quote a value.

A *setting* is one value in oned.conf.
"""

import difflib
import itertools
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from onezone_operator.errors import BadConfig
from onezone_operator.models.config_rules import Rule, find_owner, find_rule, load_rules

VALUES_MAX = 1024
VALUE_LENGTH_MAX = 4096
TOTAL_LENGTH_MAX = 65_536
"""Characters of all values together; a ConfigMap holds 1 MiB."""
SECRETS_MAX = 8
"""Each Secret costs a request in every reconciliation."""

_NAME = re.compile(r"[A-Za-z_][A-Za-z0-9_]{0,127}")
_SECRET_NAME = re.compile(r"[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?")
_SECRET_KEY = re.compile(r"[-._A-Za-z0-9]{1,253}")
_REFERENCE = "secretKeyRef"
_UNITS = "BKMGT"
_SIZE = re.compile(r"([0-9]{1,20}) ?([KMGT])I?B?")


@dataclass(frozen=True, slots=True)
class SecretKey:
    """A key of a Secret in the zone's namespace."""

    name: str
    key: str


@dataclass(frozen=True, slots=True)
class Setting:
    """One value in oned.conf.

    Attributes:
        path: ``NAME`` or ``VECTOR/ITEM``.
        position: which occurrence of a repeated attribute it belongs to.
    """

    path: str
    position: int
    value: str | SecretKey = field(repr=False)


def parse_settings(config: Mapping[str, Any]) -> tuple[Setting, ...]:
    """Validate ``spec.config``, and return its settings, sorted by attribute.

    Raises:
        BadConfig: with the attribute and what it must be.
    """
    parsed = (setting for name, value in _named(config) for setting in _attribute(name, value))
    settings = tuple(itertools.islice(parsed, VALUES_MAX + 1))
    check_together(settings)
    return settings


def secret_names(settings: tuple[Setting, ...]) -> list[str]:
    """The Secrets that the settings refer to."""
    return sorted(
        {setting.value.name for setting in settings if isinstance(setting.value, SecretKey)}
    )


def check_together(settings: tuple[Setting, ...]) -> None:
    """Validate the settings as a whole.

    Raises:
        BadConfig: there are too many values, characters or Secrets, or an entry of a list looks
            like a misspelling of one of that list's default entries.
    """
    length = sum(len(setting.value) for setting in settings if isinstance(setting.value, str))
    for count, limit, unit in (
        (len(settings), VALUES_MAX, "values"),
        (length, TOTAL_LENGTH_MAX, "characters in all values"),
        (len(secret_names(settings)), SECRETS_MAX, "Secrets"),
    ):
        if count > limit:
            raise BadConfig(f"at most {limit} {unit} are allowed")
    for path, group in itertools.groupby(settings, key=lambda setting: setting.path):
        defaults = set((find_rule(path) or Rule()).defaults)
        entries = {setting.value.upper() for setting in group if isinstance(setting.value, str)}
        for missing in sorted(defaults - entries):
            if any(_is_typo(path, entry, missing) for entry in entries - defaults):
                raise BadConfig(f"{path} has an entry that is probably meant to be {missing}")


def check_text(path: str, text: str) -> str:
    """Return a value as it is written to oned.conf, or raise ``BadConfig``."""
    if len(text) > VALUE_LENGTH_MAX or not text.isprintable():
        raise BadConfig(
            f"{path} must be one line of at most {VALUE_LENGTH_MAX} printable characters"
        )
    # The grammar cannot escape a backslash, so it would swallow the closing quote.
    if text.endswith("\\") or '\\"' in text or "]]>" in text:
        raise BadConfig(f"{path} cannot contain ]]>, or a backslash before a quote or at its end")
    rule = find_rule(path) or Rule()
    if rule.is_boolean:
        text = {"TRUE": "YES", "FALSE": "NO"}.get(text.upper(), text)
    if rule.unit and (size := _SIZE.fullmatch(text.upper())):
        in_bytes = int(size[1]) * 1024 ** _UNITS.index(size[2])
        whole, rest = divmod(in_bytes, 1024 ** _UNITS.index(rule.unit))
        text = text if rest else str(whole)
    if not rule.accepts(text):
        raise BadConfig(f"{path} must be {rule.expected}")
    return text


def _is_typo(path: str, entry: str, default: str) -> bool:
    """Whether ``oned check`` would take a list entry for a typo of ``default``."""
    if path.endswith("_ENCRYPTED_ATTR") and default.startswith(f"{entry}/"):
        return True  # A whole vector cannot be encrypted.
    one, other = (name.replace("_MEMORY", "_MEM").replace("_", "") for name in (entry, default))
    while one and other and one[0] == other[0]:
        one = one[1:]
        other = other[1:]
    # One letter was added, changed, dropped, or swapped with the next.
    return one[1:] in {other, other[1:]} or one in {other[1:], other[1::-1] + other[2:]}


def _named(values: Mapping[str, Any], vector: str = "") -> Iterator[tuple[str, Any]]:
    """Validate the names in spec.config or one of its vectors, and yield (path, value) pairs.

    Raises:
        BadConfig: a name is malformed, given twice, unknown, or set by the operator.
    """
    known = load_rules()[vector].items if vector else load_rules()
    seen = set()
    for key in sorted(values, key=str.upper):
        if not _NAME.fullmatch(key):
            raise BadConfig(f"{key[:40]!a} is not a name: use up to 128 letters, digits and _")
        name = key.upper()
        path = f"{vector}/{name}" if vector else name
        if name in seen:
            raise BadConfig(f"{path} is given twice")
        seen.add(name)
        if owner := find_owner(path):
            raise BadConfig(f"{path} is set by the operator: {owner}")
        if known is not None and name not in known:
            close = difflib.get_close_matches(name, known, n=1)
            hint = f"did you mean {close[0]}?" if close else "see `oned config`"
            raise BadConfig(f"{path} is unknown; {hint}")
        yield path, values[key]


def _attribute(name: str, content: Any) -> Iterator[Setting]:
    """Yield a setting for each value or vector item of one attribute, or raise ``BadConfig``."""
    rule = load_rules()[name]
    if isinstance(content, list) and not rule.is_repeated:
        raise BadConfig(f"{name} cannot be repeated: give one value, not a list")
    # One empty value replaces oned's default list with an empty one.
    for position, occurrence in enumerate(
        (content or [""]) if isinstance(content, list) else [content]
    ):
        is_vector = (
            isinstance(occurrence, dict) and bool(occurrence) and _REFERENCE not in occurrence
        )
        if rule.items is not None and not is_vector:
            raise BadConfig(f"{name} must be a map of its items")
        if is_vector and isinstance(occurrence, dict) and (rule.is_free or rule.items is not None):
            for path, value in _named(occurrence, name):
                yield Setting(path, position, _value(path, value))
        else:
            yield Setting(name, position, _value(name, occurrence))


def _value(path: str, value: Any) -> str | SecretKey:
    """Convert a YAML value to oned.conf text or a Secret reference, or raise ``BadConfig``."""
    rule = find_rule(path) or Rule()
    if isinstance(value, dict) and _REFERENCE in value:
        return parse_reference(path, value)
    if rule.is_secret:
        raise BadConfig(f"{path} is a secret: give it as {_REFERENCE} with name and key")
    match value:
        case str():
            return check_text(path, value)
        case bool() if rule.is_boolean:
            return "YES" if value else "NO"
        case int() | float() if rule.bounds is not None or rule.is_boolean:
            return check_text(path, str(value))
        case int() | float():
            # The original spelling is lost by now.
            raise BadConfig(f"{path} must be in quotes: YAML reads 077 as 63, and NO as false")
        case _:
            raise BadConfig(f"{path} must be {rule.expected}, or a {_REFERENCE}")


def parse_reference(path: str, given: dict[str, Any]) -> SecretKey:
    """Parse ``given``, the ``{secretKeyRef: {name, key}}`` at ``path``, or raise ``BadConfig``."""
    match given[_REFERENCE]:
        case {"name": str(name), "key": str(key), **rest} if len(given) == 1 and not rest:
            if _SECRET_NAME.fullmatch(name) and _SECRET_KEY.fullmatch(key):
                return SecretKey(name, key)
    raise BadConfig(f"{path}: {_REFERENCE} takes the name and a key of a Secret, and nothing else")
