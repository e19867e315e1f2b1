"""`make site` builds a small manual with the real generator, and refuses a broken one."""

from pathlib import Path

import lxml.html
import pytest

from tools import commands, lint
from tools.site.build import build_site

pytestmark = pytest.mark.integration

GUIDE = r"""# Guide

## Steps

1. Read [the examples](../examples), and not `[this](missing.md)`:
   - [Again](#steps-1)
   ```sh
   echo <name>
   ```
2. Call \<host>.

## Steps

| Pattern |
|---|
| `a\|b` |
"""
MANUAL = {
    "README.md": "# Home\n",
    "docs/README.md": "# Index\n\n## Use\n\n| Topic | Pages |\n|-|-|\n| Run | [Go](guide.md) |\n",
    "docs/guide.md": GUIDE,
    "docs/guide/details.md": "# Details\n",
    "examples/zone.yaml": "replicas: 3\n",
}


def build(root: Path, changes: dict[str, str]) -> Path:
    for name, text in (MANUAL | changes).items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
    return build_site(root)


def test_the_site_shows_what_github_shows_and_needs_no_other_host(tmp_path: Path):
    site = build(tmp_path, {})
    page = lxml.html.parse(site / "docs/guide.html")
    assert page.xpath("//article/h2/@id") == ["steps", "steps-1"]
    assert page.xpath("string(//article/ol/li/ul/li)") == "Again"
    assert page.xpath("string(//article/ol/li//pre)") == "echo <name>\n"
    assert page.xpath("string(//article/ol/li[2])") == "Call <host>."
    assert page.xpath("string(//td)") == "a|b"
    assert "./guide/details.html" in page.xpath("//nav//@href")
    assert [url for url in page.xpath("//@src | //link/@href") if "//" in url] == []
    assert "guide.html#steps-1" in (site / "search.json").read_text()

    assert "../examples.html" in page.xpath("//article//@href")
    assert 'href="examples/zone.yaml.html"' in (site / "examples.html").read_text()
    assert "replicas: 3" in lxml.html.parse(site / "examples/zone.yaml.html").xpath("string(//pre)")


def test_the_search_index_has_the_words_of_an_alert(tmp_path: Path):
    words = {"VMsStranded": "VMs Stranded", "FloatingIPInDoubt": "Floating IP In Doubt"}
    site = build(tmp_path, {f"docs/guide/{name}.md": f"# OneZone{name}\n" for name in words})
    for name, title in words.items():
        assert f"{title} (OneZone{name})" in (site / "search.json").read_text()


@pytest.mark.parametrize(
    "link", ["[a](gone.md)", "[a](examples/gone.yaml)", '<img src="gone.png">']
)
def test_a_broken_link_fails(tmp_path: Path, link: str):
    with pytest.raises(SystemExit, match=r"README\.md: broken link to \S*gone"):
        build(tmp_path, {"README.md": link})


def test_a_broken_anchor_fails(tmp_path: Path):
    with pytest.raises(SystemExit, match=r"README\.md") as failure:
        build(tmp_path, {"README.md": "# Home\n\n[a](docs/guide.md#gone)\n\n[b](#lost)\n"})
    assert "anchor does not exist" in str(failure.value)
    assert "2 issues found" in str(failure.value)


def test_a_page_that_the_index_does_not_list_fails(tmp_path: Path):
    with pytest.raises(SystemExit, match=r"lists docs/orphan\.md"):
        build(tmp_path, {"docs/orphan.md": "# Orphan\n"})


@pytest.mark.parametrize("script", [".ci/run", ".github/workflows/tests.yaml"])
def test_ci_builds_the_site(script: str):
    assert "lint" in (commands.ROOT / script).read_text().split()
    assert ("python", "-m", "tools.site") in lint.CHECKS.values()
