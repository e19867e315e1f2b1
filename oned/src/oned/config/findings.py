"""Collects what is wrong with an oned.conf, by file and line.

An *error* stops the server. A *configuration note* is about something that may be intended.
"""

from dataclasses import dataclass, field
from pathlib import Path

from oned.base.errors import ConfigError


@dataclass
class Findings:
    """The slips and notes of one file, each with its line; 0 if the text names the line."""

    path: Path
    slips: list[tuple[int, str]] = field(default_factory=list)
    hazards: list[tuple[int, str]] = field(default_factory=list)
    notes: list[tuple[int, str]] = field(default_factory=list)

    def slip(self, line: int, text: str, *, is_hazard: bool = False) -> None:
        """Record a slip at ``line`` and, with ``is_hazard``, also a hazard."""
        self.slips.append((line, text))
        if is_hazard:
            self.hazards.append((line, text))

    def note(self, line: int, text: str) -> None:
        """Record something that may be intended."""
        self.notes.append((line, text))

    def error(self, line: int, label: str, given: str, allowed: str) -> ConfigError:
        """Return a ``ConfigError`` that reads ``path:line: label = "given": must be allowed``."""
        return ConfigError(f'{self.path}:{line}: {label} = "{given}": must be {allowed}')

    def messages(self, found: list[tuple[int, str]]) -> tuple[str, ...]:
        """Format the ``(line, text)`` pairs in ``found`` as ``path:line: text``, sorted by line.

        A line number of 0 is omitted.
        """
        return tuple(
            f"{self.path}:{line}: {text}" if line else f"{self.path}: {text}"
            for line, text in sorted(found)
        )
