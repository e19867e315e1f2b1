"""Builds the files of a diagnostic report, and redacts secrets in them. Pure.

A report contains no Secrets. But a server could log one, or a user could put a password into an
annotation, so every file is searched for the values of the zone's Secrets.
"""

import base64
import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import yaml

from onezone_operator import naming
from onezone_operator.models.observed import Manifest

SECRET_MIN = 6
"""Shortest value to redact, in characters. Shorter ones would match by chance."""

_LINE_MIN = 24
"""Shortest line of a multi-line value, such as a private key, that is redacted on its own."""

_REMOVED = b"[***]"
"""Shorter than ``SECRET_MIN``, so that it cannot contain a secret."""


@dataclass(frozen=True, slots=True)
class Cleaned:
    """Redacted files.

    Attributes:
        removed: the number of redacted values, by file name.
    """

    files: dict[str, bytes]
    removed: dict[str, int]


def build_files(
    *,
    summary: str,
    zone: Manifest,
    objects: Mapping[str, Sequence[Manifest]],
    statuses: Mapping[str, Any],
    logs: Mapping[str, bytes],
    missing: Mapping[str, str],
) -> dict[str, bytes]:
    """Return the contents of a report's files by name, not yet redacted.

    Args:
        summary: what ``status`` shows.
        zone: the OneZone.
        objects: by kind; a Secret among them is refused.
        statuses: ``/status`` by server.
        logs: by server, or ``<server>.previous``.
        missing: what could not be read, and why.
    """
    files = {"summary.txt": f"{summary}\n".encode(), "onezone.yaml": _yaml(_without_noise(zone))}
    for kind, manifests in objects.items():
        if any(each.get("kind", kind) == "Secret" for each in manifests):
            raise ValueError("a report holds no Secrets")
        files[f"{kind.lower()}s.yaml"] = _yaml([_without_noise(each) for each in manifests])
    for server, status in statuses.items():
        files[f"status/{server}.json"] = json.dumps(status, indent=2, sort_keys=True).encode()
    for server, text in logs.items():
        files[f"logs/{server}.log"] = text
    if missing:
        lines = [f"{what}: {why}\n" for what, why in sorted(missing.items())]
        files["missing.txt"] = "".join(lines).encode()
    return files


def secret_values(secrets: Iterable[Manifest]) -> frozenset[bytes]:
    """Return the strings to redact: each Secret value, its base64 form, and its long lines.

    The password in oneadmin's ``user:password`` is also listed on its own. Values whose key ends in
    ``.crt`` are left out, because certificates are public. So are PEM delimiters, and strings
    shorter than ``SECRET_MIN``.
    """
    values: set[bytes] = set()
    for secret in secrets:
        for key, encoded in (secret.get("data") or {}).items():
            if key.endswith(".crt"):
                continue
            value = base64.b64decode(encoded).strip()
            values |= {value, encoded.strip().encode(), base64.b64encode(value)}
            if key == naming.AUTH_KEY:
                values.add(value.partition(b":")[2])
            lines = (line.strip() for line in value.splitlines())
            values |= {
                line for line in lines if len(line) >= _LINE_MIN and not line.startswith(b"-----")
            }
    return frozenset(value for value in values if len(value) >= SECRET_MIN)


def clean(files: Mapping[str, bytes], values: frozenset[bytes]) -> Cleaned:
    """Return ``files`` with each of ``values`` replaced by ``[***]``, and the counts by file.

    A file that still contains a value afterwards is replaced entirely.
    """
    cleaned: dict[str, bytes] = {}
    removed: dict[str, int] = {}
    longest_first = sorted(values, key=len, reverse=True)
    for name, content in files.items():
        for value in longest_first:
            for form in _forms(value):
                count = content.count(form)
                if count:
                    content = content.replace(form, _REMOVED)  # noqa: PLW2901 - cleaned in turn
                    removed[name] = removed.get(name, 0) + count
        cleaned[name] = content
    for name, content in cleaned.items():
        # A replacement can join its surroundings into another secret.
        if any(form in content for value in values for form in _forms(value)):
            cleaned[name] = _REMOVED
    return Cleaned(cleaned, removed)


def proof(cleaned: Cleaned, secrets: int, *, is_blind: bool) -> str:
    """Return a message for the user that says how many values were redacted, and in which files.

    ``secrets`` is the number of Secrets whose values were searched for. With ``is_blind``, the
    Secrets could not be read, and the message warns of that instead.
    """
    files = len(cleaned.files)
    taken = sum(cleaned.removed.values())
    if is_blind:
        return (
            "The report contains no Secrets, but it was not searched for their values: you may not "
            "read them. Check the logs before you share it."
        )
    where = f" ({', '.join(sorted(cleaned.removed))})" if taken else ""
    return (
        f"Searched {files} files for the values of {secrets} Secrets: "
        f"{taken} removed{where}, none left."
    )


def _forms(value: bytes) -> tuple[bytes, ...]:
    """Return a value as it is, and as it is escaped in a JSON or YAML string."""
    escaped = json.dumps(value.decode(errors="replace"))[1:-1].encode()
    return (value,) if escaped == value else (value, escaped)


def _without_noise(manifest: Manifest) -> Manifest:
    """Return a manifest without ``metadata.managedFields``."""
    metadata = {
        key: value for key, value in manifest.get("metadata", {}).items() if key != "managedFields"
    }
    return {**manifest, "metadata": metadata}


def _yaml(data: Any) -> bytes:
    """Serialize data as UTF-8 YAML, keeping the order of keys."""
    return yaml.safe_dump(data, sort_keys=False, allow_unicode=True, width=1000).encode()
