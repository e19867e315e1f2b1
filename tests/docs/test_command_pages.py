"""The command pages describe common options once, and leave none out."""

import re
from pathlib import Path

import click
import pytest

from tools.docs.command_tree import make_context, option_records, walk
from tools.docs.pages import PROGRAMS

REFERENCE = Path(__file__).resolve().parents[2] / "docs/reference"
INDEX = (REFERENCE / "commands.md").read_text()
SETS = {
    title.lower().replace(" ", "-"): text
    for title, text in re.findall(
        r"^### ([^\n]+)\n\n```text\n(.*?)```", INDEX, re.DOTALL | re.MULTILINE
    )
}


@pytest.mark.parametrize("name", PROGRAMS)
def test_each_option_is_in_its_section_or_in_a_set_that_it_links_to(name: str):
    page = (REFERENCE / f"commands/{name}.md").read_text()
    head, *others = re.split(rf"^## (?={name} )", page, flags=re.MULTILINE)
    sections = {name: head} | {text.partition("\n")[0]: text for text in others}
    for context in walk(PROGRAMS[name], make_context(PROGRAMS[name], name, None)):
        text = sections[context.command_path]
        if not isinstance(context.command, click.Group):
            lines = [line for line in head.splitlines() if line.startswith("All commands take")]
            text += "".join(line for line in lines if f"`{context.command_path}`" not in line)
        text += "".join(SETS[anchor] for anchor in re.findall(r"commands\.md#([\w-]+)", text))
        missing = [names for names, _ in option_records(context).values() if names not in text]
        assert [each for each in missing if not each.endswith(("--help", "--version"))] == []


@pytest.mark.parametrize("option", ["--listconf", "--kubeconfig", "--weekly", "--vnc-keymap"])
def test_a_common_option_is_described_once(option: str):
    pages = [INDEX, *(path.read_text() for path in (REFERENCE / "commands").iterdir())]
    assert len(re.findall(rf"^ *(?:-\w, )?{option} ", "\n".join(pages), re.MULTILINE)) == 1
