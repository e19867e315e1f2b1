"""Changes top-level settings of a YAML file, and keeps its comments and other settings."""

import json
from collections.abc import Mapping

import yaml

from oned.base.errors import ConfigError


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
    """Return ``text`` with the ``wanted`` values. Missing settings are appended.

    Raises:
        ConfigError: the text is not a YAML mapping, or the edit would change another setting.
    """
    old = load(text, name)
    changed = {key: value for key, value in wanted.items() if old.get(key) != value}
    root = yaml.compose(text, yaml.SafeLoader)
    for key, value in reversed(root.value if root and old else []):
        if key.value in changed:
            written = f": {_one_line(changed[key.value])}"
            text = text[: key.end_mark.index] + written + text[_end(value, text) :]
    for key, value in changed.items():
        if key not in old:
            text += "\n" if text and not text.endswith("\n") else ""
            text += f"{key}: {_one_line(value)}\n"
    try:
        if load(text, name) == old | changed:
            return text
    except ConfigError:
        pass
    raise ConfigError(
        f"{name} cannot be edited: write {', '.join(changed)} at the start of a line, without"
        " anchors, braces around the file or '...' at its end"
    )


def _one_line(value: object) -> str:
    """Format a value as one line of JSON, which is also valid YAML."""
    return json.dumps(value, ensure_ascii=False)


def _end(node: yaml.Node, text: str) -> int:
    """Return the index in ``text`` at which the value ``node`` ends.

    For a block, PyYAML's own end mark lies after the comments that follow it.
    """
    if isinstance(node, yaml.CollectionNode) and not node.flow_style:
        last = node.value[-1]
        return _end(last[1] if isinstance(node, yaml.MappingNode) else last, text)
    return len(text[: node.end_mark.index].rstrip())
