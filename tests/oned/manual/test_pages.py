"""Pages are found, parsed and laid out, and ``onezone manual`` prints them without a zone."""

import re

import pytest
from click.testing import CliRunner

from oned.cli.programs.onezone.manual import manual
from oned.manual import attachments, outline, pages, plain_text
from oned.manual.outline import Element


def text(markdown: str, width: int = 40) -> str:
    return plain_text.render(outline.parse_text(markdown, "how-to/tls"), width)


def run(*words: str):
    return CliRunner().invoke(manual, words)


@pytest.mark.parametrize("name", ["tls", "TLS", "how-to/tls", "tls.md", "docs/how-to/tls.md"])
def test_a_page_has_several_names(name):
    assert pages.find(name) == "how-to/tls"


@pytest.mark.parametrize("name", ["", "how-to", "development/tests", "../README", "/etc/passwd"])
def test_only_installed_pages_are_found(name):
    assert pages.find(name) is None


def test_each_page_has_a_title_and_a_name_that_finds_it():
    for path in pages.paths():
        assert pages.find(pages.short_name(path)) == path
        assert next(line for line in pages.read(path).splitlines() if line[:1] == "#")[:2] == "# "


def test_repeated_headings_are_numbered():
    assert pages.anchors(["Undo it", "A `b`, c", "Undo it"]) == ["undo-it", "a-b-c", "undo-it-1"]


@pytest.mark.parametrize(
    ("target", "attributes"),
    [
        ("../reference/limits.md#x", {"page": "reference/limits", "section": "x"}),
        ("#here", {"page": "how-to/tls", "section": "here"}),
        ("../runbooks/", {"page": "runbooks/README", "section": ""}),
        ("https://example.org/a", {"href": "https://example.org/a"}),
        ("../../examples/console.yaml", {"file": "examples/console.yaml", "section": ""}),
        ("../../CHANGELOG.md#080", {"file": "CHANGELOG.md", "section": "080"}),
        ("../../examples/../pyproject.toml", None),
        ("../development/tests.md", None),
        ("../../README.md", None),
        ("//example.org", None),
        ("mailto:a@example.org", None),
    ],
)
def test_a_link_leads_to_an_installed_page_or_a_website_or_is_text(target, attributes):
    (paragraph,) = outline.parse_text(f"[word]({target})", "how-to/tls")
    assert paragraph.children == [Element("a", attributes, ["word"]) if attributes else "word"]


def test_html_never_becomes_an_element():
    markdown = (
        '<!-- note -->\n\n<img src="x">\n\n<script>a()</script>\n\n<zone>-tls [a](javascript:b)'
    )
    assert outline.parse_text(markdown, "how-to/tls") == [
        Element("p", {}, ["<script>a()</script>"]),
        Element("p", {}, ["<zone>", "-tls [a](javascript:b)"]),
    ]


def test_a_picture_is_an_element_only_if_it_is_installed():
    markdown = '<img src="../images/console.png" width="9" alt="A" onerror="b">\n\n'
    markdown += "![B](../images/failover.svg) ![C](https://example.org/c.png)"
    first, second = outline.parse_text(markdown, "how-to/tls")
    picture = {"file": "docs/images/console.png", "alt": "A", "width": "9"}
    assert first.children == [Element("img", picture, [])]
    assert text(markdown) == "[Picture: A]\n\n[Picture: B] C"
    assert second.children[0].attributes["file"] == "docs/images/failover.svg"


def test_only_what_is_for_developers_is_linked_but_not_installed():
    for_developers = ("docs/development/", "ARCHITECTURE.md", "CONTRIBUTING.md", "oned/", "proof/")
    linked = {
        attachments.resolve(reference, f"docs/{path}.md")
        for path in pages.paths()
        for reference in re.findall(r'(?:\]\(|src=")(?!https?:)([^)"#]+)', pages.read(path))
    }
    missing = {it for it in linked if not (pages.find(it) or pages.find(f"{it}/README"))}
    assert {it for it in missing if not it.startswith(for_developers)} <= {*attachments.installed()}


def test_each_attachment_is_a_picture_or_a_page_with_a_title():
    for name in filter(attachments.is_readable, attachments.installed()):
        title, *blocks = outline.parse_attachment(name)
        assert (title.tag, bool(blocks)) == ("h1", True), name


def test_the_image_is_built_with_all_attachments():
    root = attachments.repository()
    copied = re.findall(r"(?m)^COPY (.+) /\S*$", (root / "Dockerfile").read_text())
    sent = (root / ".dockerignore").read_text().split()
    for place in (it.removesuffix("/images") for it in attachments.PLACES):
        assert place in " ".join(copied).split()
        assert f"!{place}" in sent


def test_the_command_prints_a_linked_file_as_it_is():
    name = "examples/cloud/team.yaml"
    assert "[manual examples/cloud]" in run("fixtures").stdout
    assert f"[manual {name}]" in run("examples/cloud").stdout
    assert run(name).stdout == (attachments.repository() / name).read_text()


def test_a_line_break_in_a_cell_is_no_text():
    assert text("| a |\n|---|\n| b<br>c |").endswith("b c")


def test_a_section_ends_at_the_next_heading_of_its_level():
    blocks = outline.parse_text("# T\n## A\none\n### B\ntwo\n## C\nthree", "how-to/tls")
    assert list(map(outline.text_of, outline.section(blocks, "a"))) == ["A", "one", "B", "two"]
    assert outline.section(blocks, "d") == []


def test_prose_is_wrapped_but_commands_are_not():
    markdown = (
        "3. Run `onevm list -l ID` [now](#a).\n\n   ```\n   a  long  line of a script\n   ```"
    )
    assert text(markdown, 23).splitlines() == [
        "3. Run",
        "   `onevm list -l ID`",
        "   now [manual tls#a].",
        "",
        "       a  long  line of a script",
    ]


def test_a_table_that_is_too_wide_becomes_paragraphs():
    markdown = "| Name | Meaning |\n|---|---|\n| one | the first of all numbers |"
    assert text(markdown).splitlines()[::2] == ["Name  Meaning", "one   the first of all numbers"]
    assert text(markdown, 26) == "one\n    Meaning: the first of\n    all numbers"


def test_the_command_prints_a_page_or_a_section():
    (_, title), (anchor, heading), *_ = pages.headings("runbooks/OneZoneNoLeader").items()
    assert run("OneZoneNoLeader").stdout.startswith(f"# {title}\n")
    assert run(f"OneZoneNoLeader#{anchor}").stdout.startswith(f"## {heading}\n")
    renamed = run("OneZoneNoLeader#gone")
    assert renamed.stdout.startswith(f"# {title}\n")
    assert "no section 'gone'" in renamed.stderr


def test_words_match_keywords_and_else_the_text():
    assert [hit[0] for hit in pages.search(["vmotion"])] == ["how-to/migrate-vms"]
    assert ("reference/problems", "", "Standing problems") in pages.search(["vm_unplaced"])


def test_the_command_lists_pages():
    listed = {line.split()[0] for line in run().stdout.splitlines() if line.startswith("  ")}
    assert listed == set(map(pages.short_name, pages.paths()))
    matching = run("quorum", "LOST").stdout
    assert "OneZoneQuorumLost" in matching
    assert "OneZoneNoLeader\n" not in matching
    assert run("(xyzzy").exit_code != 0
