"""Changes top-level settings of a YAML file, and keeps its comments and other settings."""

import io
import json
import re
import sys
from collections.abc import Mapping
from contextlib import suppress

lazy import yaml
lazy from ruamel.yaml import YAML
lazy from ruamel.yaml.comments import CommentedMap
lazy from ruamel.yaml.error import YAMLError

from oned.base.errors import ConfigError

_HEAD = re.compile(r"\A(?:(?:---)? *(?:#.*)?\n)*")
"""The first comments, which ruamel.yaml drops if ``---`` or no setting follows them."""
_INDENT = re.compile(r"^ +(?=[^\s#])", re.MULTILINE)


def load(text: str, name: str) -> dict[str, object]:
    """Parse ``text`` as a YAML mapping. ``name`` is the file's name, for error messages.

    An empty document gives an empty dict.

    Raises:
        ConfigError: the text is not valid YAML, or holds something other than a mapping.
    """
    try:
        settings = yaml.safe_load(text)
    except yaml.MarkedYAMLError as error:
        # Its own text quotes the line, which may hold a secret.
        line = error.problem_mark.line + 1 if error.problem_mark else 1
        raise ConfigError(f"{name}, line {line}: not valid YAML: {error.problem}") from None
    except yaml.YAMLError, ValueError, RecursionError:
        raise ConfigError(f"{name} is not valid YAML") from None
    if settings is not None and not isinstance(settings, dict):
        raise ConfigError(f"{name} must consist of settings, as in 'name: value'")
    return settings or {}


def with_settings(text: str, wanted: Mapping[str, object], name: str) -> str:
    """Return ``text`` with the ``wanted`` values. A mapping keeps the items that only the file has.

    Raises:
        ConfigError: the text is not a YAML mapping, or the edit would change another setting.
    """
    old = load(text, name)
    new = old | dict(wanted)
    for key, value in wanted.items():
        if isinstance(value, dict) and isinstance(items := old.get(key), dict):
            new[key] = items | value
    if not (changed := {key: value for key, value in wanted.items() if old.get(key) != new[key]}):
        return text
    with suppress(YAMLError, ConfigError):
        if load(edited := _edit(text and text.removesuffix("\n") + "\n", changed), name) == new:
            return edited
    raise ConfigError(
        f"{name} cannot be edited: write each setting once, at the start of a line, and give"
        f" {', '.join(changed)} no anchor"
    )


def _edit(text: str, values: Mapping[str, object]) -> str:
    """Return ``text`` with these settings, and with the comments and indentation that it has."""
    editor = YAML()
    editor.preserve_quotes, editor.width = True, sys.maxsize
    body = _HEAD.sub("", text)
    indent = min(map(len, _INDENT.findall(body)), default=2)
    editor.indent(mapping=indent, sequence=indent + len("- "), offset=indent)
    settings = editor.load(body) or {}
    for key, value in values.items():
        quoted = editor.load(json.dumps(value, ensure_ascii=False))  # "no" is text in any YAML
        if (
            isinstance(value, dict)
            and isinstance(items := settings.get(key), CommentedMap)
            and items
        ):
            last = list(items)[-1]  # It holds the comments that follow the mapping.
            items.update(quoted)
            items.move_to_end(last)
        else:
            settings[key] = quoted
    editor.dump(settings, output := io.StringIO())
    return text.removesuffix(body) + output.getvalue()
