"""The commands that close the ten gaps exist, and insist on the environments that they name."""

import re
import shlex
from pathlib import Path

import pytest

from lab.hostlab import acceleration
from proof.acceptance.machines import NEEDS, Machine, fulfilled
from tests.parts import PARTS
from tools.docs import pages
from tools.docs.command_tree import make_context
from tools.releases import public_names

ROOT = Path(__file__).resolve().parents[2]
MAKEFILE = (ROOT / "Makefile").read_text()
PAGE = (ROOT / "docs/reference/never-run.md").read_text()
TABLE = PAGE.partition("\n## The ten that matter most\n")[2].partition("\n#")[0]
COMMANDS = re.findall(r"\| `([^`]+)` \| \d+ \|$", TABLE, re.MULTILINE)
READERS = {
    acceleration.VARIABLE: "lab/hostlab/acceleration.py",
    "BASE_IMAGE": "tools/artifacts/images.py",
    "CI": "tests/pytest_plugin.py",
}
"""The variables that no recipe names, each with a module that reads it."""


def recipe(verb: str) -> str:
    return re.findall(rf"^{verb}:.*\n((?:\t.*\n)+)", MAKEFILE, re.MULTILINE)[0]


def test_there_are_ten_commands():
    assert len(COMMANDS) == 10


@pytest.mark.parametrize("command", COMMANDS)
def test_a_command_names_existing_verbs_parts_and_variables(command: str):
    words = shlex.split(command)
    variables = dict(word.split("=", 1) for word in words if "=" in word)
    program, *arguments = (word for word in words if "=" not in word)
    if program != "make":
        context = make_context(pages.PROGRAMS[program], program, None)
        subcommand = context.command.get_command(context, arguments[0])
        options = {name for parameter in subcommand.params for name in parameter.opts}
        assert {word for word in arguments if word.startswith("-")} <= options
        return
    [verb] = arguments
    assert verb in public_names.make_verbs()
    for name in variables:
        if name in READERS:
            assert f'"{name}"' in (ROOT / READERS[name]).read_text()
        else:
            assert f"$({name})" in recipe(verb)
    assert set(variables.get("PARTS", "").split()) <= set(PARTS)
    assert set(variables.get("NEEDS", "").split()) <= set(NEEDS)


def test_the_page_explains_every_variable_and_need_of_the_acceptance_test():
    variables = set(re.findall(r"\$\(([A-Z]+)\)", recipe("acceptance"))) - {"RUN"}
    assert set(re.findall(r"^\| `([A-Z]+)` \|", PAGE, re.MULTILINE)) == variables
    assert [need for need in NEEDS if not re.search(rf"[`=]{need}`", TABLE)] == []


def test_the_tests_for_any_cluster_need_no_node_of_kind():
    [names] = re.findall(r"^ANY_CLUSTER := (.*)", MAKEFILE, re.MULTILINE)
    for name in names.split():
        source = (ROOT / f"tests/e2e/test_{name}.py").read_text()
        assert not re.search(r"docker|\b(nodes|metallb|policed|floating_zone):", source), name


def test_a_need_holds_only_if_every_machine_fulfils_it():
    ubuntu = Machine("Ubuntu", frozenset({"ubuntu", "debian"}), "a")
    alma = [Machine("AlmaLinux", frozenset({"almalinux", "rhel"}), boot) for boot in "bcd"]
    assert fulfilled([ubuntu], [], "nfs") == {"ubuntu-hosts"}
    assert fulfilled([ubuntu, *alma], alma, "nfs") == {"rhel-servers", "separate-servers", "nfs"}
    assert fulfilled(alma, [ubuntu] * 3, "ext2/ext3") == {"rhel-hosts", "ubuntu-servers"}
