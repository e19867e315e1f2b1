"""The findings of an import, each a problem with its remedy, and the report that lists them."""

import json
from collections import Counter
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any, NamedTuple

SHORT_BYTES = 3000
"""Maximum size of the short report, which must fit into a pod's termination message."""

_SHORT_TEXT = 240


class Severity(StrEnum):
    """Ordered from the most to the least severe."""

    ERROR = "error"
    UNSUPPORTED = "unsupported"
    NOTE = "note"


class Status(StrEnum):
    READY = "ready"
    REFUSED = "refused"
    CHANGED = "changed"
    IMPORTED = "imported"


class Finding(NamedTuple):
    """A problem of one object, or of the whole database if ``id`` is None."""

    severity: Severity
    kind: str
    id: int | None
    name: str
    problem: str
    action: str

    @property
    def subject(self) -> str:
        """The object's kind, ID and name for display, such as ``VM 7 (web)``."""
        number = "" if self.id is None else f" {self.id}"
        return f"{self.kind}{number}{f' ({self.name})' if self.name else ''}"

    def order(self) -> tuple[int, str, int]:
        """Return the sort key: the most severe first, then by kind and ID."""
        return list(Severity).index(self.severity), self.kind, -1 if self.id is None else self.id


@dataclass(slots=True)
class Report:
    """The result of a conversion.

    Attributes:
        digest: identifies the source's rows together with the findings and options.
        objects: the number of objects of each kind.
    """

    status: Status
    digest: str
    source: str
    version: str
    objects: dict[str, int]
    findings: list[Finding] = field(default_factory=list)
    zone_id: int = 0

    def counts(self) -> dict[str, int]:
        """Return the number of findings of each severity."""
        counted = Counter(each.severity for each in self.findings)
        return {severity.value: counted[severity] for severity in Severity}

    def to_json(self) -> str:
        return self._json([each._asdict() for each in self.findings], self.source)

    def to_short_json(self) -> str:
        """Render the report with as many of the worst findings as fit into ``SHORT_BYTES``."""
        shown: list[dict[str, Any]] = []
        source = shorten(self.source)
        for finding in self.findings:
            texts = {
                name: shorten(getattr(finding, name)) for name in ("name", "problem", "action")
            }
            longer = [*shown, finding._asdict() | texts]
            if len(self._json(longer, source).encode()) > SHORT_BYTES:
                break
            shown = longer
        return self._json(shown, source)

    def _json(self, findings: list[dict[str, Any]], source: str) -> str:
        """Render the report as JSON, with the arguments in place of its own ``findings`` and
        ``source``.

        The key ``omitted`` counts the report's findings that are left out.
        """
        content = {
            "status": self.status,
            "digest": self.digest,
            "source": source,
            "version": self.version,
            "objects": self.objects,
            "counts": self.counts(),
            "findings": findings,
            "omitted": len(self.findings) - len(findings),
        }
        return json.dumps(content, separators=(",", ":"))


def shorten(text: str) -> str:
    """Truncate a text to 240 characters, ending in "..." if it was longer."""
    return text if len(text) <= _SHORT_TEXT else f"{text[: _SHORT_TEXT - 3]}..."


def failure_json(error: str) -> str:
    """Render the report of a source that cannot be read."""
    text = error[:SHORT_BYTES]
    while len(rendered := json.dumps({"status": "failed", "error": text})) > SHORT_BYTES:
        text = text[: len(text) * 3 // 4]
    return rendered
