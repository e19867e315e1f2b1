"""Reads users' table layouts from OpenNebula's configuration files for its command lines.

``~/.one/cli/onehost.yaml``, else ``/etc/one/cli/onehost.yaml``, change columns, and name those that
are shown. Names are Ruby's symbols: ``:NAME:``. The first colon and the case do not matter.
"""

import os
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

lazy import yaml

from oned.base import textfiles
from oned.cli.declare.program import Column
from oned.cli.terminal import echo
from oned.cli.toolkit.resource import CommandError
from oned.cli.toolkit.tables import Table
lazy from oned.template.types import BOOLEAN, BadValue, Integer

SYSTEM_DIRECTORY = Path("/etc/one/cli")

_FILE_BYTES = 2**18
_WIDTH_MAX = 9999
_SWITCHES = {"left": "left", "adjust": "adjusts", "donottruncate": "adjusts", "expand": "expands"}
_NOT_ABOUT_TABLES = ("default_actions", "charters")


def read(program: str, name: str | None, columns: Iterable[Column]) -> Table:
    """Return a table of ``columns``, with the program's layout file applied if there is one.

    ``name`` selects one of the file's lists of columns. Unknown columns and settings are reported
    on standard error, except for the column definitions of OpenNebula's stock files.

    Raises:
        CommandError: the file is unreadable or malformed, or there is no list ``name``.
    """
    paths = _paths(program)
    path = next(filter(os.path.isfile, paths), None)
    if path is None:
        if name:
            raise CommandError(f"There is no list {name}: it would be in {paths[0]}.")
        return Table(columns)
    ignored: list[str] = []
    try:
        table = _table(_load(textfiles.read_text(path, _FILE_BYTES)), name, columns, ignored)
    except (OSError, ValueError) as error:
        raise CommandError(f"{path}: {error}") from None
    if ignored:
        echo(f"{path}: unknown and ignored: {', '.join(dict.fromkeys(ignored))}", err=True)
    return table


def setting[T](program: str, key: str, parse: Callable[[dict[str, object]], T]) -> T:
    """Return ``parse`` applied to the mapping under ``key`` in a program's configuration file.

    A missing file or key counts as an empty mapping. An invalid one raises ``CommandError``.
    """
    path = next(filter(os.path.isfile, _paths(program)), None)
    try:
        content = _load(textfiles.read_text(path, _FILE_BYTES)) if path else {}
        return parse(mapping(content.get(key), f":{key}"))
    except (OSError, ValueError) as error:
        raise CommandError(f"{path}: {error}") from None


def _paths(program: str) -> list[Path]:
    """Return the possible paths of a program's configuration file, the user's own first."""
    # Unlike pathlib, os.path tolerates a home directory that is unknown or cannot be entered.
    places = (Path(os.path.expanduser("~/.one/cli")), SYSTEM_DIRECTORY)  # noqa: PTH111
    return [place / f"{program}.yaml" for place in places]


def _load(text: str) -> dict[str, object]:
    """Parse a YAML mapping, and normalize its top-level keys. Raise ``ValueError`` if invalid."""
    try:
        return mapping(yaml.safe_load(text.replace("\u00a0", " ").expandtabs()), "the file")
    except (yaml.YAMLError, RecursionError) as error:
        raise ValueError(f"not valid YAML: {error}") from None


def _table(
    content: dict[str, object], name: str | None, columns: Iterable[Column], ignored: list[str]
) -> Table:
    """Build a table from ``columns`` and a layout file's ``content``.

    ``name`` selects a list of columns. Unknown columns and settings are appended to ``ignored``,
    except for column definitions with a ``:desc``, as OpenNebula's stock files have.
    """
    known = {column.name.lower(): column for column in columns}
    aliases = {column.alias.lower(): key for key, column in known.items() if column.alias}
    shown = [aliases.get(key, key) for key in _shown(content, name)]
    ignored += [key.upper() for key in shown if key not in known]
    for file_key, settings in content.items():
        key = aliases.get(file_key, file_key)
        # OpenNebula's stock files describe columns that do not exist here.
        is_stock = isinstance(settings, dict) and ":desc" in settings
        if key in known:
            known[key] = _changed(known[key], mapping(settings, key.upper()), ignored)
        elif key not in {"default", "default_conf", *_NOT_ABOUT_TABLES} and not is_stock:
            ignored.append(key.upper())
    return Table(known.values(), [known[key].name for key in shown if key in known])


def _shown(content: dict[str, object], name: str | None) -> list[str]:
    """Return the lower-case names of the columns that the layout file selects, if any.

    They come from the list ``name``, else the list that ONE_LISTCONF names, else ``:default``. A
    missing list ``name`` raises ``ValueError``.
    """
    lists = mapping(content.get("default_conf"), ":default_conf")
    if name and _word(name) not in lists:
        raise ValueError(f"there is no list {name} in :default_conf")
    # ONE_LISTCONF applies to all programs, so a program may lack that list.
    wanted = _word(name or os.environ.get("ONE_LISTCONF", ""))
    shown = lists.get(wanted, content.get("default")) or []
    if not isinstance(shown, list):
        raise ValueError('a list of columns has one on each line, such as "- :NAME"')  # noqa: TRY004
    return [_word(column) for column in shown]


def _changed(column: Column, settings: dict[str, object], ignored: list[str]) -> Column:
    """Return ``column`` with the file's ``settings`` applied.

    Append unknown ones to ``ignored``.
    """
    changes: dict[str, Any] = {}
    for key, value in settings.items():
        try:
            if key == "size":
                changes[key] = Integer(0, _WIDTH_MAX).parse(_word(value))
            elif key in _SWITCHES:
                changes[_SWITCHES[key]] = BOOLEAN.parse(_word(value or False))
            elif key != "desc":
                ignored.append(f":{key} of {column.name}")
        except BadValue as error:
            raise ValueError(f":{key} of {column.name} must be {error}") from None
    return column._replace(**changes)


def mapping(value: object, what: str) -> dict[str, object]:
    """Return a YAML mapping with its keys in lower case and without the leading colon.

    None gives an empty mapping. Any other type raises a ``ValueError`` that names ``what``.
    """
    if not isinstance(value, dict | None):
        raise ValueError(f'{what} must hold lines such as ":key: value"')  # noqa: TRY004
    return {_word(key): item for key, item in (value or {}).items()}


def _word(value: object) -> str:
    """Return a YAML scalar as lower-case text without a leading colon, or raise ``ValueError``."""
    if isinstance(value, dict | list):
        raise ValueError("a list or mapping stands where one word is expected")  # noqa: TRY004
    return str(value).strip().removeprefix(":").lower()
