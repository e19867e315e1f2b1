"""Replaces the ranking of the site's search, and keeps Zensical's search box.

Zensical finds only sections that have every word exactly as it was typed, and ranks a developer's
note like a guide. The worker in ``search.js`` ranks whole pages with MiniSearch instead, and
multiplies each score by the page's weight from this module.
"""

import json
import shutil
from fnmatch import fnmatch
from pathlib import Path

from oned.manual.pages import keywords_of
from tools import javascript

_WEIGHTS = {
    "docs/how-to/*": 1.0,
    "docs/tutorial/*": 0.75,
    "docs/reference/requirements.md": 0.9,
    "docs/runbooks/*": 0.6,
    "docs/development/*": 0.15,
    "docs/README.md": 0.1,
    "docs/*": 0.4,
    "README.md": 0.3,
    "*": 0.15,
}
"""The first pattern that matches a page's path gives its weight."""
_GENERATED_WEIGHT = 0.25
"""At most this, because a generated page names nearly every subject."""
_LIBRARIES = {
    "minisearch.js": "minisearch/dist/es/index.js",
    "minisearch.LICENSE": "minisearch/LICENSE.txt",
    "stemmer.js": "stemmer/index.js",
    "stemmer.LICENSE": "stemmer/license",
}


def weigh(path: str, text: str) -> float:
    """Return the factor for the scores of the page with this path and Markdown text."""
    weight = next(weight for pattern, weight in _WEIGHTS.items() if fnmatch(path, pattern))
    return min(weight, _GENERATED_WEIGHT) if text.startswith("<!-- Generated") else weight


def replace_ranking(source: Path, site: Path) -> None:
    """Put our worker into the built ``site``, with each ``source`` page's weight and keywords."""
    extras = {}
    for page in source.rglob("*.md"):
        path = page.relative_to(source)
        built = path.with_name("index.html" if path.stem == "README" else f"{path.stem}.html")
        text = page.read_text()
        extras[str(built)] = {"weight": weigh(str(path), text), "keywords": keywords_of(text)}
    index = json.loads((site / "search.json").read_text())
    for section in index["items"]:
        section.update(extras[section["location"].partition("#")[0]])
    (site / "search.json").write_text(json.dumps(index))

    (worker,) = site.glob("assets/javascripts/workers/search.*.js")
    shutil.copy(Path(__file__).with_suffix(".js"), worker)
    for name, library in _LIBRARIES.items():
        shutil.copy(javascript.MODULES / library, worker.with_name(name))
