"""Makes sure that a mistake in oned.conf does not delete data.

A *retention setting* decides what is kept, and is marked with ``declarations.retains``. If its
value is invalid, or the file also seems to set it under another name or in another place, the
server starts with the reading that keeps the most. The mistake is a hazard: ``oned check`` fails.
"""

import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import Field, dataclass, fields, replace
from typing import Any

from oned.config import names
from oned.config.declarations import METADATA, RETAINS, Group, Section, Single
from oned.config.findings import Findings
from oned.config.settings import Config
from oned.template import Attribute, Template, Vector
from oned.template.text import repeated_item

_BACKUPS_KEPT = "ONE_BACKUPS_KEPT"
_LIKE_BACKUPS_KEPT = re.compile(r"(?i)ONED?_BACKUPS?_?(KE|RET)\w*")
"""The script ``nightly-backup`` has the same pattern."""


@dataclass(frozen=True, slots=True)
class Setting:
    """A retention setting.

    Attributes:
        holder: the field of ``Config`` that contains it.
        section: its vector attribute, or "" for a top-level one.
        item: the dataclass field that declares it.
        siblings: the names of all settings in ``holder``.
    """

    holder: str
    section: str
    item: Field[Any]
    siblings: tuple[str, ...]

    @property
    def declaration(self) -> Single:
        """The setting's name and type."""
        single: Single = self.item.metadata[METADATA]
        return single

    @property
    def label(self) -> str:
        """The name in messages, such as ``AUDIT/DAYS``."""
        return f"{self.section}/{self.declaration.name}".lstrip("/")

    @property
    def safest(self) -> int | None:
        """The value that keeps the most, or None if the setting has no such fallback."""
        value: int | None = self.item.metadata[RETAINS]
        return value

    def read(self, text: object) -> int | None:
        """Parse a value, or return None if it is invalid or a vector."""
        try:
            return int(self.declaration.kind.parse(text)) if isinstance(text, str) else None
        except ValueError:
            return None


@dataclass(frozen=True, slots=True)
class _Doubt:
    """A place that may be meant to set a setting, with its value if that can be trusted."""

    line: int
    reason: str
    value: int | None = None


def settings() -> Iterator[Setting]:
    """Yield all retention settings."""
    for holder in fields(Config):
        if isinstance(declared := holder.metadata.get(METADATA), Section | Group):
            section = declared.name if isinstance(declared, Section) else ""
            items = fields(declared.settings)
            siblings = tuple(item.metadata[METADATA].name for item in items)
            for item in items:
                if RETAINS in item.metadata:
                    yield Setting(holder.name, section, item, siblings)


def keep_most(
    values: dict[str, Any], attributes: Template, known: Collection[str], findings: Findings
) -> None:
    """Raise each retention setting that is misspelt, misplaced or repeated, and record a hazard.

    Args:
        values: the arguments for ``Config``, which are changed.
        attributes: the parsed oned.conf.
        known: the names of all declared top-level attributes.
        findings: receives the hazards.
    """
    strays = {
        name: names.closest(name, known)
        for name in attributes.names()
        if name not in known and name not in names.UNUSED
    }
    for setting in settings():
        doubts = [*_in_own_place(setting, attributes), *_elsewhere(setting, attributes, strays)]
        if not doubts:
            continue
        holder = values.get(setting.holder) or getattr(Config(), setting.holder)
        if holder is None:  # An optional section is missing, so nothing is deleted.
            continue
        current = getattr(holder, setting.item.name)
        if not (doubts := [doubt for doubt in doubts if doubt.value != current]):
            continue
        readings = [current, *(doubt.value for doubt in doubts)]
        if setting.safest is not None and (None in readings or setting.safest in readings):
            chosen = setting.safest
        else:
            chosen = max(reading for reading in readings if reading is not None)
        values[setting.holder] = replace(holder, **{setting.item.name: chosen})
        text = f"{setting.label} {doubts[0].reason}; {outcome(setting.item, chosen)}"
        findings.slip(doubts[0].line, text, is_hazard=True)


def outcome(item: Field[Any], value: int) -> str:
    """Return the end of a warning, which says that the setting ``item`` gets ``value``."""
    return f"{item.metadata[METADATA].kind.format(value)} applies, which keeps the most"


def _in_own_place(setting: Setting, attributes: Template) -> Iterator[_Doubt]:
    """Yield the repetitions, wrong shapes and misspelt items of the setting's own attribute."""
    name = setting.declaration.name
    if repeated_item(setting.section, name) in attributes.notes:
        yield _Doubt(attributes.line(setting.section), "has two values")
    for position, (_, value, line) in enumerate(attributes.attributes(setting.section or name)):
        if isinstance(value, Vector) != bool(setting.section):
            yield _Doubt(line, "cannot be read")
            continue
        text = value.get(name) if isinstance(value, Vector) else value
        if position and text is not None:
            yield _Doubt(line, "is set in a repeated attribute", setting.read(text))
        if isinstance(value, Vector):
            yield from _misspelt_items(setting, value, line)


def _misspelt_items(setting: Setting, vector: Vector, line: int) -> Iterator[_Doubt]:
    """Yield the unknown items of a section's ``vector`` that may stand for the setting.

    An item that resembles no name, such as YEARS, may stand for any setting that the vector lacks.
    """
    name = setting.declaration.name
    is_lacking = name not in vector and setting.safest is not None
    for key, text in vector.items():
        if key not in setting.siblings:
            meant = names.closest(key, setting.siblings)
            if meant == name or name in key or (meant is None and is_lacking):
                yield _misnamed(setting, Attribute(key, text, vector.line(key) or line))


def _elsewhere(
    setting: Setting, attributes: Template, strays: Mapping[str, str | None]
) -> Iterator[_Doubt]:
    """Yield the unknown top-level attributes that may stand for the setting.

    ``strays`` maps the name of each unknown attribute to the known name that it resembles, if any.
    """
    name = setting.declaration.name
    own = setting.section or name
    others = tuple(sibling for sibling in setting.siblings if sibling != name)
    for stray, meant in strays.items():
        attribute = attributes.attributes(stray)[0]
        is_shortened = "_" in stray and stray in own
        is_similar = meant == own or stray.startswith(f"{own}_") or is_shortened
        if isinstance(vector := attribute.value, Vector):
            if is_similar:
                yield from _misspelt_items(setting, vector, attribute.line)
            if (is_similar or own in stray) and name in vector:
                yield _Doubt(attribute.line, f"is set in {stray}", setting.read(vector[name]))
        elif stray in (name, f"{own}_{name}"):
            yield _Doubt(attribute.line, f"belongs in {own} = [ … ]", setting.read(vector))
        elif is_similar and setting.safest is not None and not stray.endswith(others):
            yield _misnamed(setting, attribute)


def _misnamed(setting: Setting, attribute: Attribute) -> _Doubt:
    """Return the doubt that an attribute with a wrong name raises.

    The name may imply another unit, as SIZE_GB does. So the value counts only if the setting has no
    safest value.
    """
    value = setting.read(attribute.value) if setting.safest is None else None
    return _Doubt(attribute.line, f"may be meant by {attribute.name}", value)


def variable_hazards(variables: Mapping[str, str]) -> Iterator[str]:
    """Yield an error message if the variable ONE_BACKUPS_KEPT is invalid or misspelt."""
    for name, text in variables.items():
        if name != _BACKUPS_KEPT and _LIKE_BACKUPS_KEPT.fullmatch(name):
            yield f"The variable {name} is unknown; did you mean {_BACKUPS_KEPT}?"
        elif name == _BACKUPS_KEPT and not re.fullmatch("[0-9]{0,9}", text):
            yield f'{name}="{text}": must be a number of backups, or 0 to keep all'
