"""No string, list or attribute that a method declares makes its decision long."""

import pytest

from oned.controller.drivers import dummy
from oned.model.calls.failures import Failure
from oned.model.calls.registry import Type
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.accounts import users
from oned.template.schema import Schema
from oned.template.types import Text
from tests.oned.limits import long_inputs
from tests.oned.resources.support.decisions import ALICE, METHODS, ONEADMIN, Known
from tests.oned.resources.support.method_effects import REFUSED

EXAMPLES = long_inputs.examples(
    [
        "template.allocate 'NAME=new CPU=1 MEMORY=1'; template.dryrun NEW a",
        "vm.action poweroff 0; vm.save 0 a",
        "vm.action poweroff 0; vm.savetemplate 0 a",
        "vm.action poweroff 0; vm.outcome 0 one.vm.action 0",
        (
            "vm.allocate 'CPU=1 MEMORY=1 CONTEXT=[A=1]' yes;"
            " vm.updateconf NEW 'CONTEXT=[A=2] OS=[ARCH=x86_64] RAW=[TYPE=kvm]' 1"
        ),
        "vm.update 1 'SCHED_REQUIREMENTS=\"ID>0\" SCHED_RANK=ID' 1",
        "vmpool.info -2 -1 -1 -1",
        "vmpool.infoset 0 no",
        "hook.setscript a.sh IyEvYmluL3NoCg==",
        "hook.setscript a.sh IyEvYmluL3NoCg==; hook.delscript a.sh",
        "vmpool.showbacktotals user -2 -1 -1 -1 -1",
        "system.find one.vmpool.info NAME=web -2",
        "user.logout 1700000000-0000000000000000",
    ]
)
WITH_TEXT = [
    name.removeprefix("one.")
    for name in METHODS.names()
    if name.startswith("one.") and long_inputs.takes_text(METHODS.get(name))
]

NOT_VARIED = {
    *REFUSED,
    *("user.enrollfactor", "user.checkcode", "user.spendcode"),  # They take only short strings.
    "host.check",  # Its one string names a part of the check.
    *("host.scan", "host.introduce", "host.forget", "host.trust"),  # They need real hosts.
    "image.restore",  # It needs a host's answer that dummy hosts do not give.
}
"""Besides those of zones and federations, which are for administrators and need servers."""

_SHORT = {Type.INT: 0, Type.LONG: 0, Type.BOOLEAN: False, Type.STRING: "", Type.INTEGERS: ()}


def test_every_method_that_takes_text_has_an_example():
    wanted = {it for it in WITH_TEXT if not it.startswith(("zone.", "federation."))}
    assert wanted - EXAMPLES.keys() - NOT_VARIED == set()


@pytest.mark.parametrize("name", WITH_TEXT)
def test_every_string_has_a_limit(name):
    method = METHODS.get(f"one.{name}")
    short = [_SHORT[it.type] for it in method.parameters]
    for at, parameter in enumerate(method.parameters):
        if parameter.type is Type.STRING:
            assert method.bind([*short[:at], "a" * parameter.most, *short[at + 1 :]])
            with pytest.raises(Failure, match=f"{parameter.name}, has {parameter.most} "):
                method.bind([*short[:at], "a" * (parameter.most + 1), *short[at + 1 :]])


@pytest.mark.spread
@pytest.mark.timeout(900)
@pytest.mark.parametrize("name", EXAMPLES)
def test_no_input_makes_a_decision_long(name, monkeypatch):
    monkeypatch.setattr(dummy, "_REMOVE_SECONDS", 0)
    assert list(long_inputs.long_turns(*EXAMPLES[name])) == []


def test_a_new_list_without_a_limit_is_found(monkeypatch):
    class Unlimited(Text):
        def parse(self, text):
            return [Schema({}) for _ in text.split(",")]

    monkeypatch.setattr(long_inputs, "SECONDS_MAX", 0.02)
    monkeypatch.setitem(users.RESOURCE.schema.fields, "ADDED", Unlimited())
    assert next(long_inputs.long_turns(*EXAMPLES["user.update"])).startswith("ADDED with")


def test_tokens_do_not_take_a_user_beyond_its_size():
    known = Known()
    known(ONEADMIN, "one.user.allocate", "alice", "a-secret", "core", ())
    text = TemplateArgument.parse("A=" + "x" * (users.BODY_MAX - 2048))
    known(ALICE, "one.user.update", ALICE.uid, text, 1)
    known(ALICE, "one.user.login", "alice", "a" * 1024, 60, -1)
    with pytest.raises(Failure, match="256 KiB at most"):
        known(ALICE, "one.user.login", "alice", "b" * 1024, 60, -1)
    known(ALICE, "one.user.login", "alice", "a" * 1024, 0, -1)
    assert known(ALICE, "one.user.login", "alice", "b" * 1024, 60, -1)
