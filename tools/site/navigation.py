"""Reads the site's navigation from the manual's index, docs/README.md.

Each ``##`` heading there is a tab, and each table row below it is a group of pages. A page that is
listed twice appears at its last place. ``x.md`` or ``x/README.md`` brings the pages of ``x/``.
"""

import re
from pathlib import Path

from tools import commands

type Menu = "list[str | dict[str, str | Menu]]"
"""Zensical's ``nav``: each entry is a page's path, or maps a title to a path or a submenu."""

_INDEX = "docs/README.md"
_ROW = re.compile(r"^\|([^|]+)\|(.*)", re.MULTILINE)
_LINK = re.compile(r"\[([^]]+)\]\(([^):]+\.md)\)")


def read_navigation(root: Path) -> Menu:
    """Return the navigation of the repository at ``root``. Exits if it misses a page of docs/."""
    places: dict[Path, tuple[str, str, str]] = {}
    for section in (root / _INDEX).read_text().split("\n## ")[1:]:
        for group, cells in _ROW.findall(section):
            for title, target in _LINK.findall(cells):
                page = (root / "docs" / target).resolve()
                places.pop(page, None)
                places[page] = (section.partition("\n")[0], group.strip(), title)

    tabs: dict[str, dict[str, Menu]] = {}
    orphans = set(root.glob("docs/**/*.md")) - {root / _INDEX}
    for page, (tab, group, title) in places.items():
        folder = page.parent if page.name == "README.md" else page.with_suffix("")
        family = [page, *sorted(set(folder.glob("*.md")) - places.keys())]
        orphans -= set(family)
        paths = [str(member.relative_to(root)) for member in family]
        entries = tabs.setdefault(tab, {}).setdefault(group, [])
        entries.append({title: [*paths] if len(paths) > 1 else paths[0]})
    if orphans:
        names = ", ".join(sorted(str(page.relative_to(root)) for page in orphans))
        commands.fail(f"no table of {_INDEX} lists {names}")

    menu: Menu = [{"Home": [{"Overview": "README.md"}, {"All pages": _INDEX}]}]
    for tab, groups in tabs.items():
        menu.append({tab: [{group: entries} for group, entries in groups.items()]})
    return menu
