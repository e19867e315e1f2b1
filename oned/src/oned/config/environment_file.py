"""Reads oned.env as systemd reads an ``EnvironmentFile``, for commands that run without systemd."""

import json
import os
import re
from collections.abc import Mapping
from pathlib import Path

NAME = "oned.env"

_QUOTED = r"""'(?P<single>[^']*)(?:'|\Z)|"(?P<double>(?:\\.|[^"\\])*)\\?(?:"|\Z)"""
_LINE = re.compile(
    rf"""[#;][^\n]*
    | (?P<name>[^\s=][^\n=]*)
      (?:=[ \t]*(?P<quoted>(?:(?:{_QUOTED})[ \t]*)*)(?P<bare>(?:\\.|[^\n\\])*))?
    | =[^\n]*""",
    re.VERBOSE | re.DOTALL,
)
_VARIABLE = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
_S3_LOGINS = ("AWS_ACCESS_KEY_ID", "AWS_WEB_IDENTITY_TOKEN_FILE")


def parse(text: str) -> tuple[dict[str, str], list[int]]:
    """Return the variables, and the numbers of the lines that systemd ignores as invalid.

    Nothing is expanded. Quotes count only at the start of a value, and "#" only at that of a line.
    """
    text = re.sub(r"\r\n?", "\n", text)
    variables = {}
    invalid = []
    for line in _LINE.finditer(text):
        name = (line["name"] or "").rstrip()
        if line["bare"] is not None and _VARIABLE.fullmatch(name) and "\0" not in line[0]:
            quoted = "".join(map(_unquoted, re.finditer(_QUOTED, line["quoted"], re.DOTALL)))
            variables[name] = quoted + re.sub(r"\\\n|\\(.)|(?<![ \t])[ \t]+\Z", r"\1", line["bare"])
        elif line[0][0] not in "#;":
            invalid.append(text.count("\n", 0, line.start()) + 1)
    return variables, invalid


def read(path: Path) -> tuple[dict[str, str], str]:
    """Read the oned.env beside ``path``, and return its variables and a warning.

    The warning says why the file or its first invalid line was ignored, or is "". A missing file
    gives no warning, and variables only for a local zone. An unreadable file in a systemd service
    gives neither, because systemd has already read it as root.
    """
    file = path.parent / NAME
    try:
        variables, invalid = parse(file.read_text(encoding="utf-8"))
    except FileNotFoundError, NotADirectoryError:
        return _of_local_server(path.absolute().parent), ""
    except UnicodeDecodeError:
        return {}, f"{file} is ignored: it is not UTF-8"
    except OSError as error:
        is_service = "INVOCATION_ID" in os.environ  # systemd has read the file as root
        return {}, "" if is_service else f"{file} is ignored: {error.strerror}"
    return variables, f"{file}:{invalid[0]} is ignored: it must be NAME=VALUE" if invalid else ""


def _of_local_server(directory: Path) -> dict[str, str]:
    """Return the variables of the local zone's server in ``directory``, or {} if it is none.

    The result is also {} if ONED_VAR is not that server's: the caller means another database.
    """
    directory = directory.resolve()
    if os.environ.get("ONED_VAR", str(directory / "var")) != str(directory / "var"):
        return {}
    zone = directory.parent
    try:
        servers = json.loads((zone / "zone.json").read_bytes())["servers"]
        endpoint = {server["name"]: server["endpoint"] for server in servers}[directory.name]
    except OSError, ValueError, LookupError, TypeError:
        return {}
    return {
        "ONED_SERVER_NAME": directory.name,
        "ONED_SERVER_ENDPOINT": str(endpoint),
        "ONED_VAR": str(directory / "var"),
        "ONED_SSH_DIR": str(zone / "ssh"),
        "ONE_AUTH": str(zone / "one_auth"),
    }


def _unquoted(part: re.Match[str]) -> str:
    """Return the content of a matched quoted string. Escapes count only in double quotes."""
    return part["single"] or re.sub(r'\\\n|\\(["\\`$])', r"\1", part["double"] or "")


def merged(variables: Mapping[str, str], environ: Mapping[str, str]) -> dict[str, str]:
    """Return the file's ``variables``, overridden by the process's ``environ``.

    If ``environ`` has S3 credentials, the file's AWS_* variables are all left out, because they may
    be for another store.
    """
    if any(map(environ.get, _S3_LOGINS)):
        variables = {name: text for name, text in variables.items() if not name.startswith("AWS_")}
    return {**variables, **environ}
