"""Copies the versions of ``oned.agent.protocol.oldest`` into the files that cannot import them."""

import re
from collections.abc import Iterator
from pathlib import Path

from oned.agent.protocol import oldest
from oned.agent.protocol.oldest import Oldest
from tools import commands

type Edit = tuple[str, str]
"""A regular expression, and the text that replaces its first match."""


def _mentions(*programs: Oldest) -> list[Edit]:
    """Return the edits that update the first "NAME VERSION" of each program in a page."""
    return [(rf"\b{it.name} \d+(\.\d+)+", str(it)) for it in programs]


_HEADER = "| Program | Oldest version | Needed |\n|---|---|---|\n"
_ROWS = "".join(f"| {it.name} | {it.number} | {it.needed} |\n" for it in oldest.ALL)

EDITS: dict[str, list[Edit]] = {
    "charts/onezone-operator/Chart.yaml": [
        ("kubeVersion: .*", f'kubeVersion: ">={oldest.KUBERNETES.number}.0-0"')
    ],
    "oned/src/oned/agent/install.py": [
        (r"PYTHON_MIN = \(.*\)", f"PYTHON_MIN = {oldest.PYTHON.version}")
    ],
    "docs/reference/requirements.md": [(re.escape(_HEADER) + r"(\|.*\n)*", _HEADER + _ROWS)],
    "docs/reference/host-setup.md": _mentions(
        *(oldest.PYTHON, oldest.LIBVIRT, oldest.QEMU, oldest.NFTABLES, oldest.UTIL_LINUX),
        *(oldest.DNSMASQ, oldest.KEEPALIVED),
    ),
    "docs/reference/vm-backups.md": _mentions(oldest.PYTHON, oldest.RESTIC),
    "docs/how-to/back-up-vms.md": _mentions(oldest.RESTIC),
    "docs/how-to/install.md": _mentions(oldest.KUBERNETES, oldest.HELM),
    "docs/how-to/mysql.md": _mentions(oldest.MARIADB, oldest.MYSQL),
    "docs/development/releases.md": _mentions(oldest.HELM),
}


def files() -> Iterator[tuple[Path, str]]:
    for name, edits in EDITS.items():
        path = commands.ROOT / name
        text = path.read_text()
        for pattern, replacement in edits:
            text, found = re.subn(pattern, replacement, text, count=1)
            if not found:
                commands.fail(
                    f"{name} has no place for {replacement.splitlines()[0]!r}",
                    next_command="restore it, or change EDITS in tools/generate/versions.py",
                )
        yield path, text
