"""All commands agree on their help, on how to confirm, and on when a zone's ID is needed."""

import shlex

import click
import pytest

from oned.cli import topics
from onezone_operator.plugin import main as plugin
from onezone_operator.plugin import topics as plugin_topics
from tests.commands import script
from tools.docs.command_tree import make_context, walk

PROGRAMS = script.all_programs() | {"kubectl-onezone": plugin.main}
ALL = dict(pair for program in PROGRAMS.items() for pair in script.commands(*program))
DECLARED = topics.declared() | plugin_topics.declared()


@pytest.mark.parametrize("path", [path for path, it in ALL.items() if isinstance(it, click.Group)])
def test_every_command_is_in_one_topic_of_topics_toml(path):
    group = ALL[path]
    declared = DECLARED[group.path]
    names = [entry.split()[0] for entries in declared.values() for entry in entries]
    assert sorted(names) == sorted(name for name, it in group.commands.items() if not it.hidden)
    first, *middle = list(declared)[:-1] or declared
    assert first == topics.EVERYDAY
    assert not [title for title in middle if title.startswith("Called by")]


@pytest.mark.parametrize("name", PROGRAMS)
def test_every_example_is_shown_and_parses(name, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("ONE_LOCATION", str(tmp_path))
    for file in ("one.db", "one_key", "one_key.old", "oned.conf", "zone.bck", "zone.yaml"):
        (tmp_path / file).touch()
    module = plugin_topics if name == "kubectl-onezone" else topics
    contexts = list(walk(PROGRAMS[name], make_context(PROGRAMS[name], name, None)))
    examples = {context: line for context in contexts if (line := module.example(context))}
    assert next(iter(examples.values())) in contexts[0].get_help()
    for context, line in examples.items():
        assert line in context.get_help()
        path = context.command_path.replace("kubectl-", "kubectl ")
        assert line.startswith(path)
        words = shlex.split(line.removeprefix(path))
        context.command.make_context(context.info_name, words, context.parent).close()


def test_one_flag_confirms_and_its_aliases_are_hidden():
    confirming = []
    for path, command in ALL.items():
        for option in command.params:
            # In onemarketapp, OpenNebula's --yes and --no choose whether images are published.
            if {"--confirm", "--yes"} & set(option.opts) and "onemarketapp" not in path:
                assert {"--confirm", "--yes"} <= set(option.opts), path
                assert option.get_help_record(click.Context(command))[0] == "--confirm", path
                confirming.append(path)
    assert {"oneuser login", "kubectl-onezone recover"} < set(confirming)


def test_only_commands_about_another_zone_require_its_id():
    requiring = {
        path
        for path, command in ALL.items()
        for parameter in command.params
        if parameter.required and "zoneid" in (parameter.metavar or "")
    }
    assert requiring == {"onezone delete", "onezone set", "onezone federation expel"}
