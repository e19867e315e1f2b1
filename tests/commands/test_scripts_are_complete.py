"""No command or option is added without a run in scripts/."""

import re
import shlex
from collections import defaultdict

import click

from lab.history import ROOT
from oned.cli.command import exit_code
from onezone_operator.plugin import main as plugin
from tests.commands import script
from tests.commands.shell import COMMON

ALL = dict(it for program in script.all_programs().items() for it in script.commands(*program))


def test_every_command_and_option_has_a_run():
    used = defaultdict(set)
    for line in (line for name in script.NAMES for line in script.read(name)):
        if line.verb not in ("file", "set"):
            used[script.command_of(line.text)[0]].update(shlex.split(line.text))
    leaves = {path: it for path, it in ALL.items() if not hasattr(it, "commands")}
    missing = [path for path in leaves if path not in used]
    for path, command in leaves.items():
        automatic = {"--version", *COMMON.get(path.split()[0], COMMON["*"])}
        unused = (it for it in script.options(command) if not it & (used[path] | automatic))
        missing += [f"{path} {max(it, key=len)}" for it in unused]
    assert not missing, "add them to tests/commands/scripts:\n" + "\n".join(missing)


def test_help_and_version_of_every_command(capsys):
    for path, command in ALL.items():
        name, *words = path.split()
        has_version = any("--version" in it for it in script.options(command))
        for option in ("--help", "--version")[: 1 + has_version]:
            assert exit_code(ALL[name], name, [*words, option]) == 0, path
            assert (path.split()[-1] if option == "--help" else name) in capsys.readouterr().out


def test_every_command_and_option_of_the_kubectl_plugin_has_a_test():
    """It needs Kubernetes, so its runs are in the operator's tests and in tests/e2e."""
    files = (*ROOT.glob("tests/operator/plugin/*.py"), *ROOT.glob("tests/e2e/*.py"))
    words = set(re.findall(r"[\w-]+", " ".join(it.read_text() for it in files)))
    for name, command in plugin.main.commands.items():
        assert name in words
        for each in command.params:
            if isinstance(each, click.Option):
                assert words & {*each.opts, *each.secondary_opts}, f"{name} {each.opts}"
