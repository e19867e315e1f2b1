"""All commands agree on how to confirm, and on when a zone's ID is needed."""

import click

from onezone_operator.plugin import main as plugin
from tests.commands import script

PROGRAMS = script.all_programs() | {"kubectl-onezone": plugin.main}
ALL = dict(pair for program in PROGRAMS.items() for pair in script.commands(*program))


def test_one_flag_confirms_and_its_aliases_are_hidden():
    confirming = []
    for path, command in ALL.items():
        for option in command.params:
            # In onemarketapp, OpenNebula's --yes and --no choose whether images are published.
            if {"--confirm", "--yes"} & set(option.opts) and "onemarketapp" not in path:
                assert {"--confirm", "--yes"} <= set(option.opts), path
                assert option.get_help_record(click.Context(command))[0] == "--confirm", path
                confirming.append(path)
    assert {"oned harden", "oneuser login", "kubectl-onezone recover"} < set(confirming)


def test_only_commands_about_another_zone_require_its_id():
    requiring = {
        path
        for path, command in ALL.items()
        for parameter in command.params
        if parameter.required and "zoneid" in (parameter.metavar or "")
    }
    assert requiring == {"onezone delete", "onezone set", "onezone federation expel"}
