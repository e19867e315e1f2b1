"""Finds the *attachments*: the pictures, examples and other files that the manual's pages link to.

An attachment's name is its path in the repository, and an installation has the same layout below
this package. The build runs this file too, so it imports only the standard library.
"""

import posixpath
import re
from functools import cache
from pathlib import Path

PLACES = (
    "docs/images",
    "examples",
    "charts/onezone-operator/files",
    "benchmarks/results",
    "CHANGELOG.md",
    "SECURITY.md",
)
"""Where attachments may be; the rest is for developers. The Dockerfile copies the same places."""

PICTURES = {".png": "image/png", ".svg": "image/svg+xml"}
"""The content types of pictures, by suffix. All other attachments are text."""

_REFERENCE = re.compile(r'(?:\]\(|<img src=")(\.\./[^)"#]+)')


def resolve(reference: str, source: str) -> str:
    """Return the path in the repository that a relative link in the file ``source`` leads to."""
    return posixpath.normpath(posixpath.join(posixpath.dirname(source), reference))


def collect(root: Path) -> dict[str, Path]:
    """Map the attachments' names to their files and folders, below the repository ``root``.

    Of a linked folder, the manifests (``*.yaml``) are attached too.
    """
    found = {}
    for page in root.glob("docs/**/*.md"):
        source = page.relative_to(root).as_posix()
        if source.startswith("docs/development/"):
            continue
        for reference in _REFERENCE.findall(page.read_text(encoding="utf-8")):
            name = resolve(reference, source)
            if any(f"{name}/".startswith(f"{it}/") for it in PLACES) and (root / name).exists():
                found[name] = root / name
                found |= {f"{name}/{file.name}": file for file in found[name].glob("*.yaml")}
    return dict(sorted(found.items()))


def repository() -> Path:
    """Return the folder that has docs/. For an editable installation, that is the checkout."""
    package = Path(__file__).parent
    return package if (package / "docs").is_dir() else package.parents[3]


@cache
def installed() -> dict[str, Path]:
    """Map the names of this installation's attachments to their files and folders."""
    return collect(repository())


def is_picture(name: str) -> bool:
    """Return True if ``name`` is that of an installed picture."""
    return posixpath.splitext(name)[1] in PICTURES and name in installed()


def is_readable(name: str) -> bool:
    """Return True if ``name`` is that of an installed text file or folder."""
    return name in installed() and not is_picture(name)


def as_markdown(name: str) -> str:
    """Return a page for a text file or folder. A folder's page links to its files."""
    file = installed()[name]
    if file.is_dir():
        inside = (it.name for it in installed().values() if it.parent == file)
        return f"# `{name}`\n\n" + "".join(f"- [`{it}`]({file.name}/{it})\n" for it in inside)
    text = file.read_text(encoding="utf-8")
    if file.suffix == ".md":
        return text if text.startswith("# ") else f"# `{name}`\n\n{text}"
    return f"# `{name}`\n\n" + "".join(f"    {line}\n" for line in text.splitlines())
