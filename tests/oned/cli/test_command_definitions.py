"""Every command can be described: no clashing names, each with help, completion for shells."""

import re
import subprocess
import sys
import tomllib
from pathlib import Path

import click
import pytest

from oned.cli import programs
from oned.cli.abbreviations import Abbreviating
from oned.cli.server.main import oned
from oned.cli.server.onedb import onedb

PROGRAMS = [oned, onedb, *map(programs.load, programs.names())]


def commands(command, path):
    yield path, command
    for name, inner in getattr(command, "commands", {}).items():
        yield from commands(inner, [*path, name])


ALL = [item for program in PROGRAMS for item in commands(program, [program.name])]


@pytest.mark.parametrize(("path", "command"), ALL, ids=[" ".join(path) for path, _ in ALL])
def test_help_describes_command_and_options(path, command):
    # click warns here about clashing parameters, and warnings are errors.
    context = click.Context(command, info_name=path[-1])
    text = command.get_help(context)
    assert command.help
    assert "--help" in text
    for param in command.get_params(context):
        if isinstance(param, click.Option):
            assert param.help, param.name


GROUPS = {" ".join(path): it for path, it in ALL if isinstance(it, click.Group)}


@pytest.mark.parametrize("path", GROUPS)
def test_help_lists_every_command(path):
    group = GROUPS[path]
    text = group.get_help(click.Context(group, info_name=path))
    section = re.split(r"## COMMANDS|[Cc]ommands:", text, maxsplit=1)[1]
    listed = re.findall(r"^(?:\* |  )(\w\S*)", section, re.MULTILINE)
    assert sorted(listed) == sorted(name for name, it in group.commands.items() if not it.hidden)


def test_every_program_of_a_resource_is_installed():
    text = (Path(__file__).parents[3] / "oned/pyproject.toml").read_text()
    installed = tomllib.loads(text)["project"]["scripts"]
    made = {name for name, place in installed.items() if place == "oned.cli.programs:main"}
    assert made == set(programs.names())


@pytest.mark.integration
@pytest.mark.parametrize("program", ["onezone", "onehost", "oned"])
def test_shell_completion_script(program):
    module = "server.main" if program == "oned" else "programs"
    completed = subprocess.run(
        [
            sys.executable,
            "-c",
            f"import sys; sys.argv[0] = '{program}'; from oned.cli.{module} import main; main()",
        ],
        env={f"_{program.upper()}_COMPLETE": "zsh_source"},
        capture_output=True,
        text=True,
        check=False,
    )
    assert f"#compdef {program}" in completed.stdout


def test_every_command_takes_abbreviated_options():
    assert not [" ".join(path) for path, it in ALL if not isinstance(it, Abbreviating)]
