"""Parses the USER_INPUTS of a VM template: questions that are asked when it is instantiated.

Each is defined as ``M|type|description|choices|default``, with M for mandatory or O for optional.
"""

import base64
from typing import NamedTuple


class UserInput(NamedTuple):
    """One question of a template. ``choices`` is ``a,b,c`` or ``1..8``."""

    is_mandatory: bool
    kind: str
    description: str
    choices: str
    default: str

    @classmethod
    def parse(cls, definition: str) -> UserInput:
        fields = [field.strip() for field in definition.split("|", maxsplit=4)]
        need, kind, description, choices, default = [*fields, "", "", "", ""][:5]
        return cls(need != "O", kind, description, choices, default)

    @property
    def expected(self) -> str:
        """The type and the allowed values, for an error message."""
        return f"{self.kind} {'YES,NO' if self.kind == 'boolean' else self.choices}"

    def accepts(self, word: str) -> bool:
        """Whether ``word`` is a value of this type, or an optional answer that was left empty."""
        kind = self.kind
        if not word and not self.is_mandatory:
            return True
        if kind == "boolean":
            return word in {"YES", "NO"}
        if kind.startswith("list"):
            chosen = word.split(",") if kind == "list-multiple" else [word]
            return set(chosen) <= {each.strip() for each in self.choices.split(",")}
        if kind.startswith(("number", "range")):
            low, _, high = self.choices.partition("..")
            try:
                value = float(word) if kind.endswith("float") else int(word)
                return kind.startswith("number") or float(low) <= value <= float(high)
            except ValueError:
                return False
        return bool(word)

    def encode(self, word: str) -> str:
        """Return an answer as it is stored: in base64 for ``text64``, otherwise unchanged."""
        return base64.b64encode(word.encode()).decode() if self.kind == "text64" else word
